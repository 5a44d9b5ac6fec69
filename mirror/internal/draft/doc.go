// Package draft makes local copies that are read while they are made.
//
// The problem: a download and any number of reads want the bytes of one object that is not local.
// No byte should cross the network twice, and none should cross it because of a reader who has left.
//
// A [Draft] is the temporary file of one version of the object, and knows which bytes it has. The
// [Table] has one for each path. A [Feed] is a GET that writes into it, by the one loop in
// [Feed.Copy]. A download has a feed for each of its GETs. A [Reader] takes what the file has, waits
// for a feed that is about to bring the next bytes, or starts its own. [Draft.Verify] gives the
// verdict on the complete file, whoever has written it.
//
// # States
//
//	from        to          when
//	blank       staging     the first user describes the version
//	blank       failed      the mirror closes
//	staging     open        the file is created
//	staging     failed      the policy admits no copy, or the disk fails
//	open        installing  the verified file is renamed, in its path's turn
//	open        failed      the disk fails, room runs out, bytes are wrong, or the mirror closes
//	installing  installed   the readers that are left have a file to finish in
//	installing  failed      there are none, or they have no file
//
// Only an open draft gets new readers and feeds. Readers wait while it is installing, unless the disk
// lags, and go on in the remote once it has failed.
// In any state a draft can also be retired: it leaves the table and
// will not be installed, but its readers finish. Its last user frees its files.
//
// # Invariants
//
//  1. All bytes of a draft are of the version with which it was begun.
//  2. The first feed to claim a byte writes it. If bytes turn out to be wrong, every read that
//     took any from the file fails.
//  3. A draft is installed only in its path's turn, after its checksum was compared.
//  4. A draft is retired by every write or delete of its path, and by every answer that shows
//     another version.
//  5. Whoever will use a draft acquires it before asking the remote, so that an answer which was
//     overtaken by a write meets a retired draft.
//
// # Locks
//
// One mutex guards a draft with its feeds and readers. It is never held during I/O, and no function
// of another package runs under it but the clock. The table's mutex may be taken under it.
package draft
