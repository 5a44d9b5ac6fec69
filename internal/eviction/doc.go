// Package eviction decides which copies a mirror keeps under a limit. The policies mirror.LRU and slatedb.MultiPolicy
// each have a [Cache]. A Cache only keeps the books: its callers download and evict.
//
// The problem: a cache that makes room for every miss downloads in circles once its objects do not fit. One that
// never makes room gives the disk to whoever came first.
//
// # The rule
//
// A read costs its bytes, plus Config.RequestCost. The cache remembers what the reads of each object have cost, and
// since when. That is what a copy saves, or would save. An object without a copy gets room in these steps:
//
//  1. Its misses must pay a price, so that an object that is read once starts no download. Free room has no price,
//     and without a RequestCost the bytes of a whole read, which arrive anyway, have none.
//  2. Spare copies make way. Those are the copies that nobody needs; see [Need]. For their room, the objects of one
//     user pay a single price together; see [Cache.Need].
//  3. The least recently read copies are ranked by what they save for each byte, in the period of the object's own
//     reads. A copy that was not read in that period saves nothing.
//  4. The lowest make way, if the object saves requiredAdvantage times as much as they do together.
//
// A scan or a compaction reads each byte once, in long reads, and says nothing of the reads to come. So with a
// RequestCost, the first pass of long misses over an object saves nothing, and pays only its bytes, which is less
// than the price.
//
// An object that is new has a short period, so it displaces whatever has fallen silent. An object that has lost its
// copy and comes back has a long period, so it leaves its equals alone. A loop therefore keeps a part of its objects.
//
// # Invariants
//
//  1. Copies, temporary files and the room that is booked for downloads are within the limit whenever
//     [Cache.Reserve] grants bytes. Only exempt objects may exceed it.
//  2. A copy that has to make way only becomes spare. It is evicted when bytes are about to be written.
//
// docs/design/decisions/mirror.md compares this rule with others, on the traces of this package's tests.
package eviction
