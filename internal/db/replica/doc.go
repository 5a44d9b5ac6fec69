// Package replica lets the packages of this module carry a database to other
// places and back: row by row, under the same ids.
//
// Its nouns:
//
//   - A [DB] is an open database, seen as its rows.
//   - A [Position] marks a point in a database's history: the largest ids of its
//     transactions, chunks and payloads. Rows up to a position change only by a
//     [Removal], which the position counts.
//   - [Rows] are what lies between two positions. Two databases that applied
//     the same rows are replicas: their tables are equal, except for the
//     chunks' places in the file.
//
// Errors are those of the root package.
package replica
