// Package mirror keeps complete local copies of selected objects of an object store. Reads of those objects are
// local, and every write is durable in the remote store before it returns. The package follows RFC 0034.
//
// The main concepts are:
//
//   - A [Mirror] is an objectstore.Store in front of another store, the remote. It decides how objects are kept
//     locally.
//   - A [Policy] decides which objects are kept, by choosing a route for every call. [KeepAll], [Rules] and [LRU]
//     are policies for general use.
//   - A [Handle] is a policy's interface to the mirror: fetch, prefetch, evict.
//   - A [Fetch] is a request to download objects, which the caller can wait for.
//   - A draft is a local copy that is still being downloaded. The download and all reads that miss the object share
//     the draft.
//   - Downloads, writes, deletes and evictions of one path run in the order of their calls. Each waits in the
//     path's queue, and holds the path lock while it runs.
//   - [Open] opens a directory as a Mirror.
//
// All local I/O goes through the small file system interface of the subpackage vfs.
//
// A read of a local copy does not contact the remote, so mirrored paths are best written once. Overwriting is still
// supported. After a write through the mirror, reads match the remote. After another client's write, reads get the
// old version until a response of the remote, [Mirror.Confirm] or the remote scan reveals the new version. No read
// mixes two versions.
//
// The remote must be strongly consistent (RFC 0034, Remote Scan).
package mirror
