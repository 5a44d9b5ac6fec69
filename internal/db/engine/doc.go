// Package engine puts the parts of one database together, and does the work that
// needs several of them. The root package checks arguments, calls it, and gives its
// errors their statuses.
//
// Its nouns:
//
//   - A [File] is a container and the heap of chunks in it.
//   - An [Engine] is an open database: its File, catalog, payloads and commit queue.
//     It checks, backs up, forgets and compacts.
//   - A draft is a new file that gets its name only when it is complete; a backup and
//     [Salvage] write one.
//   - An [ImportTarget] is an Engine as an import sees it.
//
// Methods may be called concurrently, except Close: the caller waits for all other
// calls first.
package engine
