// Package heap keeps the bytes of chunks in the file of a database.
//
// Its nouns:
//
//   - A record is one chunk: a header that names it, checksums of its blocks of
//     64 KiB, and its bytes, or each block in compressed form. A short record, of a
//     small chunk, has only sizes and one checksum before them.
//   - A [Location] gives a record's offset, how large its chunk is and how much
//     of it is stored. The catalog keeps it; the heap keeps no index of its own.
//   - Free ranges are those that no location refers to. They are known from
//     [Heap.SetLive] on, and reused.
//
// A record that was appended is durable after the next good [Heap.Sync], and only then
// may a catalog reference it, unless that has a copy ([Heap.Record]). Records that no catalog references become free space the
// next time the file is opened.
//
// docs/design/formats.md describes every byte.
package heap
