// Package draft builds local copies that can be read while they are still being downloaded.
//
// The problem: a download and any number of reads want the bytes of one object that is not local. No byte should
// cross the network twice, and no byte should be transferred for a reader that has already closed.
//
// A [Draft] is the temporary file of one version of the object, with a record of the bytes that the file holds. The
// [Table] has one current draft for each path. A [Feed] is a GET that writes into a draft; all feeds use the loop
// in [Feed.Copy]. A download has a feed for each of its GETs. A [Reader] reads what the file holds, waits for a
// feed that is about to deliver the next bytes, or starts its own feed. [Draft.Verify] checks the complete file,
// whichever feeds have written it.
//
// # States
//
//	from        to          when
//	blank       staging     the first response identifies the object version
//	blank       failed      the mirror closes
//	staging     open        the file is created
//	staging     failed      the policy admits no copy, or the disk fails
//	open        installing  the verified file is renamed, under the path lock
//	open        failed      the disk fails, space runs out, bytes are corrupt, or the mirror closes
//	installing  installed   a file is open for the remaining readers to finish from
//	installing  failed      no reader remains, or no file could be opened for the readers
//
// Only an open draft accepts new readers and feeds. Readers wait while a draft is installing, unless the disk is
// lagging. They fall back to the remote once the draft has failed.
//
// In any state a draft can also be retired. It then leaves the table and will not be installed, but its readers
// finish. The last user of a draft frees its files.
//
// # Invariants
//
//  1. All bytes of a draft belong to the object version with which the draft was begun.
//  2. The first feed to claim a byte writes it. If bytes turn out to be corrupt, every read that has taken any
//     bytes from the file fails. While that is in doubt, the draft takes no new reader, and no whole read ends well.
//  3. A draft is installed only under its path lock, after its checksum was verified.
//  4. A draft is retired by every write or delete of its path, and by every response that shows another version.
//  5. A caller acquires the draft before it sends its request to the remote. So if a write overtakes the response,
//     the caller finds its draft retired.
//
// # Locks
//
// One mutex, Draft.mu, guards a draft with its feeds and readers. It is never held during I/O, and no function of
// another package runs under it, except the clock. Table.mu may be locked while Draft.mu is held.
package draft
