// Package file is an object store in a directory.
//
// The object a/b/c is the file a/b/c below the directory, so that a tree that another
// program wrote is readable as is, and the other way round. Data that plain files
// cannot represent is kept in the reserved folder .stardust beside them, which is made
// by the first write and is not an object: temporary files, uploads in progress, locks,
// and the attributes and tags of objects that have any.
//
// An object's ETag is made of its file's inode, modification time and size. It
// costs nothing to keep and reveals every overwrite: writes install a new file,
// whose inode differs from the one it replaces and whose time, set to the
// nanosecond, is never used twice. The last digit of those nanoseconds says
// whether attributes or tags are kept for this version. The new file keeps the
// permissions of the one it replaces.
//
// A copy of the directory, with .stardust, is the same store with other ETags. Attributes
// and tags belong to the file that has the size and time that they were stored with, or,
// in a copy that did not keep times, the size.
//
// A path that is a directory of others cannot be an object as well: with "a/b" stored,
// writing "a" fails with ErrUnsupported, and the other way round. Paths must be proper
// ones (objectstore.ParsePath), with segments of at most 255 bytes; others are refused
// with ErrInvalidPath. Symbolic links that lead out of the directory are never
// followed; files whose names are not valid paths, and files that are not regular, are
// not objects and are not listed.
package file
