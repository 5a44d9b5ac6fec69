// Package bucketformat encodes the objects of a database in a bucket.
// docs/design/formats-bucket.md describes them.
//
// Its main types:
//
//   - A [Genesis] is the object that makes a prefix a database, and holds the database's identity.
//   - A [Batch] is one object of the log. It holds the rows that follow those of the previous batch, and the
//     locations of their chunks.
//   - A [PackBuilder] builds a pack: an object that holds the bytes of many chunks.
//   - A [State] holds the rows that result from a sequence of batches, and the locations of their chunks. A
//     snapshot is an encoded State.
//   - A [Tombstone] replaces a batch once a snapshot covers that batch.
//
// Decoders accept exactly what encoders write, byte for byte. They allocate in
// proportion to their input.
package bucketformat
