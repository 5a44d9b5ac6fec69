// Package batchlog is the log of a database in a bucket: batches numbered from one, each
// written once by a create-only PUT.
//
//   - A [Log] appends batches, reads them, and finds the head: the last batch.
//   - A bundle is a copy of the batches of a [Span] in one object. It only saves requests: when it is missing or
//     damaged, the batches themselves are read.
//   - A tombstone overwrites a batch that a snapshot has replaced.
//   - The trim is the range of batch numbers whose tombstones a GC may have deleted.
//
// The package knows neither database files nor encryption keys: the store that it is given may encrypt. The format
// is in docs/design/formats-bucket.md.
package batchlog
