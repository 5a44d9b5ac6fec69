// Package batchlog is the log of a database in a bucket: batches numbered from one, each
// written once by a create-only PUT.
//
//   - A [Log] appends batches, reads them and finds its head, the last one.
//   - A bundle is a copy of the batches of a [Span] in one object. It only saves requests:
//     when it is missing or damaged, the batches themselves are read.
//   - A tombstone takes the place of a batch that a snapshot stands for.
//   - The trim is the range of numbers whose tombstones a GC was asked to delete.
//
// It knows neither files nor keys: the store that it is given may encrypt. The format is
// in docs/design/formats-bucket.md.
package batchlog
