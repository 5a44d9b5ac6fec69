// Package payload stores payloads (file contents) as chunks in the database file, and reads them back verified.
//
// The main types are:
//
//   - A [Store] ties together the catalog's rows, the heap's records, and the memory budget of uploads and reads.
//   - An [Upload] takes a payload's bytes and cuts them into chunks. It hashes and stores the chunks in parallel
//     with its caller.
//   - A [Draft] is the result of an upload: a staged payload whose chunks are stored, but that no row references. A
//     commit publishes the draft, or the draft is abandoned.
//   - A [Reader] reads a published payload: in sequence with chunks read ahead, or at any offset. It returns no
//     byte that was not verified against a digest.
//
// Errors wrap one of this package's sentinels, [heap.ErrCorrupt] or
// [catalog.ErrCorrupt], a context's error, or the operating system's.
package payload
