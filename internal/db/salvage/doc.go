// Package salvage recovers the verifiable contents of a damaged database file.
//
// Its nouns:
//
//   - [Found] is what was read: rows from every intact page, whatever led
//     to it, and the chunks stored in the file, each verified by a checksum or a
//     digest of its own.
//   - A [Plan] is a database with no more than that: payloads whose chunks are
//     all there, and transactions that lead to the tree as it was. A
//     transaction whose record is lost is rebuilt from the rows that it wrote.
//   - The lost and found directory holds everything without a place: nodes whose
//     directory or latest state is not known, and payloads without a name.
//
// When the log of transactions is intact, the plan has the whole history as it was,
// whatever else is damaged. Anything unknown is left out and listed.
package salvage
