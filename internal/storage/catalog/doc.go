// Package catalog keeps the database's metadata in SQLite tables.
//
// The main types:
//
//   - A [Node] is a file or directory of the tree; a [Payload] is a published
//     byte sequence, made of [Chunk]s.
//   - A [Fact] is a log record: it gives an entity a value of an attribute, or retracts the value. A [Transaction]
//     is an ordered list of facts with an id and a time. One function, [Tx.Apply], writes a transaction to the
//     tables, for a local commit, a replay and a replica alike.
//   - A [View] reads the tables in one snapshot, live or as of a revision; a
//     [Tx] also writes them.
//
// Every row carries a checksum over its table and columns. A row that does not
// match, or contradicts another, is an error that wraps [ErrCorrupt].
package catalog
