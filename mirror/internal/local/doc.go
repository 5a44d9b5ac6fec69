// Package local manages a mirror's directory of local copies: the files (RFC 0034, Filesystem layout) and their
// in-memory index. It knows nothing of the remote or of policies, and does not order operations. A caller that
// changes the copy of a path must hold the path lock (package order).
//
// The main concepts are:
//
//   - A [Dir] is the directory. It opens and removes whole copies.
//   - The [Layout] gives every path a unique file name. A path claims its name while it has a copy, or while a copy
//     is being written.
//   - The [Index] is the in-memory map from path to [Entry], with one entry for each copy.
//   - A [StagedCopy] is a temporary file that is being written. Install turns it into the copy of its path, and
//     adds a .meta file.
//   - [NoSpacePaths] remembers which copies did not fit on the disk, and when to try them again.
//   - [OpenFiles] keeps files open between reads. Each such file is an [OpenFile].
//   - A [Recovery] rebuilds the Index from the directory at startup. It uses the startup index, a file that is only
//     a hint, to avoid reading every .meta file.
//   - A block is 64 KiB of an object, with a checksum in the .meta file. A piece is a sixteenth of a block. [Sums]
//     holds the checksums of pieces.
package local
