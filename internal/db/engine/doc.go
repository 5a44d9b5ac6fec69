// Package engine assembles the parts of one database, and implements the operations that need several of the parts.
// The root package validates arguments, calls this package, and maps its errors to statuses.
//
// The main types are:
//
//   - A [File] is the database file: a container, and the heap of chunks in the container.
//   - An [Engine] is an open database: its File, catalog, payloads and commit queue. It checks, backs up, forgets
//     and compacts.
//   - An [ImportTarget] adapts an Engine to package importer.
//
// A backup and [Salvage] write a temporary file, which gets its final name only when it is complete.
//
// Methods may be called concurrently, except Close: the caller must first wait for all other calls.
package engine
