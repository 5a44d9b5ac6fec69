// Package bucketdb keeps a database in a bucket, or any other object store, and
// restores it from there, whole or as it was at an earlier revision.
//
// The main concepts are:
//
//   - A bucket's database is a log of batches, each written once, and the packs that hold the bytes of their
//     chunks. It is stored under a prefix of a store and has its own identity.
//
//   - A replica is a file that has applied the same batches, so its tables are identical, down to the ids. [Push]
//     writes what the file has and the bucket lacks, [Pull] does the reverse, and [Clone] makes a new file.
//
//   - A file and a bucket have diverged when each has something that the other lacks.
//     The error [DivergedError] says where, and [Replay] resolves it.
//
//   - A file's forgets are pushed and pulled like commits. [GC] frees the forgotten content's space, and replaces
//     the old part of the log with a snapshot, called the base.
//
//   - A partial file holds only the content selected by its [Keep] setting. A [Fetcher]
//     reads the rest from the bucket.
//
//   - An [EncryptedStore], from [Encrypt], holds a database that only its keys can open.
//
//   - A live [DB] is a file whose commits are decided by the bucket: each one is stored
//     there before the write returns.
//
// One file at a time pushes to a bucket, as one process at a time writes a file. If two push at once, one gets an
// error, and nothing is lost or duplicated: the store itself decides who was first, by create-only writes. A store
// that does not honor create-only writes is refused at the first push.
//
// Nothing needs cleaning up: a Push, Pull or Clone that was interrupted resumes when it
// is run again.
//
// The guides are docs/bucket.md and docs/replicate.md. docs/design/replication.md has the model and its rules, and
// docs/design/formats-bucket.md the bytes.
package bucketdb
