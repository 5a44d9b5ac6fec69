package catalog

import (
	"encoding/binary"
	"sync/atomic"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// New content is looked up by its digest three times before it has rows, each time on another
// random page of an index. A writer that keeps adding content therefore keeps a Bloom filter of
// all digests in the tables, and does not look up what the filter lacks.
//
// The filter never lacks a digest that the tables have: it is filled by the one writer between two Tx,
// and from then on by each insert, before that commits. Digests that were removed or rolled
// back stay in it, and only cost a look-up.
const (
	// Filling a filter takes about as long as the look-ups for one in filterWorth of its digests.
	// So it is made once this process has added that part of the rows, and at least leastFiltered.
	filterWorth   = 32
	leastFiltered = 512
	// digestsInWord gives 16 bits to a digest, and lets about one in 200 absent ones pass.
	digestsInWord = 4
	// mostFilterWords is 32 MiB. Beyond 16 million digests, more of the absent ones pass.
	mostFilterWords = 4 << 20
)

// digestFilter knows which digests the tables certainly lack. Only lacks is for others than the writer.
type digestFilter struct {
	words atomic.Pointer[filterWords] // nil until it is worth making
	added int64                       // digests, since the filter was last filled
	room  int64                       // how many may be added until it is filled again
}

// filterWords keeps all bits of a digest in one word, which is one access to memory.
type filterWords []atomic.Uint64

// bits returns the word and the bits of a digest, of which the indexes have the first eight bytes.
func (w filterWords) bits(prefix []byte) (*atomic.Uint64, uint64) {
	key := binary.LittleEndian.Uint64(prefix)
	mask := uint64(0)
	for shift := 0; shift < 30; shift += 6 {
		mask |= 1 << (key >> shift & 63)
	}
	return &w[(key>>32)%uint64(len(w))], mask
}

func (w filterWords) add(prefix []byte) {
	word, mask := w.bits(prefix)
	word.Or(mask)
}

// add notes the digest of a row that is being inserted.
func (f *digestFilter) add(d digest.Digest) {
	f.added++
	if w := f.words.Load(); w != nil {
		w.add(d[:])
	}
}

// lacks reports whether no chunk and no payload has a digest. False says nothing.
func (f *digestFilter) lacks(d digest.Digest) bool {
	w := f.words.Load()
	if w == nil {
		return false
	}
	word, mask := w.bits(d[:])
	return word.Load()&mask != mask
}

// refill makes the filter when that has become worth it, and a larger one when it is full. It is
// called before a Tx begins. After an error there is none: the look-ups will meet the error.
func (f *digestFilter) refill(c *conn) {
	if f.added < max(leastFiltered, f.room) {
		return
	}
	rows, err := c.number(`SELECT max(coalesce((SELECT max(id) FROM chunk), 0), coalesce((SELECT max(id) FROM payload), 0))`)
	if err != nil || f.added < rows/filterWorth {
		return
	}
	f.added = 0
	f.room = max(2*rows, 64<<10)
	words := make(filterWords, min((rows+f.room)/digestsInWord, mostFilterWords))
	err = c.query(`SELECT substr(digest, 1, 8) FROM payload UNION ALL SELECT substr(digest, 1, 8) FROM chunk WHERE `+ownDigest,
		func(s *sqlite3.Stmt) (bool, error) {
			if prefix := s.ColumnRawBlob(0); len(prefix) == 8 {
				words.add(prefix)
			}
			return true, nil
		})
	if err != nil {
		f.words.Store(nil)
		return
	}
	f.words.Store(&words)
}

// Lacks reports, without a read, whether the latest state certainly has no chunk and no payload of a
// digest. False says nothing.
func (c *Catalog) Lacks(d digest.Digest) bool { return c.digests.lacks(d) }

// Payload is [View.Payload] without the look-ups whose answer the Tx knows.
func (t *Tx) Payload(d digest.Digest) (p Payload, found bool, err error) {
	if p, found = t.published[d]; found || t.digests != nil && t.digests.lacks(d) {
		return p, found, nil
	}
	return t.View.Payload(d)
}

// ChunkByDigest is [View.ChunkByDigest] without the look-ups that cannot find anything.
func (t *Tx) ChunkByDigest(d digest.Digest) (c Chunk, found bool, err error) {
	if t.digests != nil && t.digests.lacks(d) {
		return c, false, nil
	}
	return t.View.ChunkByDigest(d)
}
