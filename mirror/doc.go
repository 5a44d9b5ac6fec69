// Package mirror keeps a complete local copy of the objects that matter in an
// object store, so that their reads are local and every write is durable
// remotely before it returns. It follows RFC 0034.
//
// There are only a few nouns:
//
//   - A [Mirror] is an objectstore.Store in front of another, the remote. It
//     decides how objects are kept locally.
//   - A [Policy] decides which objects are kept: it picks a route for every
//     call. [KeepAll], [Rules] and [LRU] are policies for general use.
//   - A [Handle] is a policy's interface to the mirror: fetch, prefetch, evict.
//   - A [Fetch] is a request to have objects local, with its place in line.
//   - A draft is a copy in the making, which an object's misses and its download share.
//   - [Open] opens a directory as a Mirror.
//
// All local I/O goes through the small file system interface of the
// subpackage vfs.
//
// A read of a copy does not ask the remote, so mirrored paths are best written once. They may be
// overwritten all the same. After a write through the mirror, reads match the remote. After another
// client's, they get the old version until an answer of the remote, [Mirror.Confirm] or the scan
// shows the new one. No read mixes two versions.
//
// The remote must be strongly consistent (RFC 0034, Remote Scan).
package mirror
