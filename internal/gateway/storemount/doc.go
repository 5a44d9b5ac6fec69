// Package storemount exposes an object store as a read-only FUSE file system. There are
// only a few nouns:
//
//   - A Mount is a mounted store, until Unmount.
//   - A level is what lies directly beneath a prefix: names of objects and of
//     directories. A key "a/b" is the file b in the directory a.
//   - A directory and an object are nodes, as the kernel knows them.
//   - An objectReader reads one version of an object that a program has open.
//
// Not every key is a path. These are left out of the tree and logged: an object "a"
// where there is "a/b", since a directory has the name; keys with an empty segment or
// one that is "." or ".."; segments of more than 255 bytes. A key that ends in "/"
// makes a directory, even an empty one; the content of such an object isn't shown.
package storemount
