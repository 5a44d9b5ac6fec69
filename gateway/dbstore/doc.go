// Package dbstore exposes a directory of a database as an [objectstore.Store], and a
// whole database as buckets over S3 ([NewHandler]).
//
// A bucket is a directory of the tree's root, and a key is a path within it: the
// object "a/b" of the bucket "data" is the file data/a/b, which every other view of
// the database shows under that name. So a tree decides what keys there are:
//
//   - "a" and "a/b" cannot both be objects: the second is ErrUnsupported.
//   - Keys with an empty segment ("a//b", "/a"), "." or ".." as a segment, or with
//     a segment of more than [stardust.MaxNameLength] bytes are ErrInvalidPath.
//   - "a/" is the directory a itself, if it was put as that or another program left it
//     empty. A body for it must be empty. Directories that writes created implicitly, or
//     whose object was deleted, are removed with their last object; those that another
//     program made on purpose then stay, but are not listed.
//
// Every write is one commit, of content, attributes and tags together. The ETag of a Put
// is its MD5, that of parts is made of theirs, and a copy has its original's. What other
// programs wrote has one that begins with the digest and ends in the revision.
// Versions come from the history: Get takes a version's
// id, even after the object was replaced or deleted. Deleting a version only hides it. If the
// context has a grant with a root, the versions are those of the directory that is there now,
// from the time that it was there.
//
// Parts of a multipart upload are payloads that no file names; completing it
// reads them into one payload, which shares their stored chunks. Uploads in
// progress are known only to the Store and end with it.
package dbstore
