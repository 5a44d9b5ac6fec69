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
// The policies for general use confirm each read of a copy with the remote, so any client may overwrite or delete
// objects; see [ReadThrough]. The routes of RFC 0034 do not, and are for paths that are written once. On every route,
// a read after a write through the mirror matches the remote, and no read mixes two versions.
//
// The remote must be strongly consistent (RFC 0034, Remote Scan).
package mirror
