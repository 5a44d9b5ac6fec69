// Package container manages the single file that stores a database.
//
// Terms:
//
//   - The superblock identifies the file and describes its layout. It is stored twice, in two slots, each with a
//     generation number and a checksum.
//   - An extent is a range of the file that holds pages of SQLite's main database. The superblock lists all
//     extents.
//   - A page is 4096 bytes of SQLite's main database. Its last four bytes are a CRC32C that covers the page's
//     number and its content.
//   - The tail is the end of the used part of the file. New extents, and the chunk records of package heap, are
//     allocated there.
//   - The trailer follows the last extent. It has a copy of the superblock and of the control record.
//   - The control record stores which process has the file open for writing, and which write-ahead log (WAL)
//     belongs to the file. Error messages call it a note.
//   - The auxiliary files are next to the database file: SQLite's WAL (FILE-wal), the shared-memory file with the
//     WAL's index (FILE-shm), and on a network share a lock file.
//   - The holder is the process that has the file open for writing. It holds a lock that the operating system drops
//     when the process dies.
//   - A sparse file has only the pages in which it differs from another file, its base; see sparse.go.
//
// Each [Container] registers its own SQLite VFS, which maps the pages of the main database to extents of the file.
// SQLite's locks and shared memory come from the driver's default VFS. The auxiliary files normally exist only
// while the file is open.
//
// docs/design/formats.md describes every byte.
package container
