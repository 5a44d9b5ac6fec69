package catalog

import "github.com/stardustdb/stardust/internal/storage/digest"

// A Tx that imports or replays very many rows would spend most of its time in the index of the payloads' digests,
// whose order is random. So it gets a larger cache of pages, and reads payloads ahead by their rows.

const (
	// bulkRows is how many rows a Tx adds before it counts as bulk.
	bulkRows = 4096
	// rowsOfFile is what a new payload counts for: its own row, a chunk, a node and an attribute.
	rowsOfFile = 4
	// The caches of pages, in KiB. The first holds the index of a million digests.
	bulkCache, usualCache = `PRAGMA cache_size = -24000`, `PRAGMA cache_size = -2000`
	// payloadsAhead is how many payloads are read at once.
	payloadsAhead = 1024
)

// ExpectRows says that so many more rows are about to be added.
func (t *Tx) ExpectRows(rows int) error {
	was := t.isBulk()
	if t.expected += rows; was || !t.isBulk() {
		return nil
	}
	return t.conn.execAll(bulkCache)
}

func (t *Tx) isBulk() bool { return t.expected >= bulkRows }

// endBulk gives the cache back.
func (t *Tx) endBulk() {
	if t.isBulk() {
		_ = t.conn.execAll(usualCache) // a larger one does no harm
	}
}

// remember notes a payload that a fact may soon name.
func (t *Tx) remember(p *Payload) {
	if t.published == nil {
		t.published = make(map[digest.Digest]Payload)
	}
	if len(t.published) == mostPublished {
		clear(t.published)
	}
	t.published[p.Digest] = *p
}

// payloadToName is Payload for a fact. Files mostly name payloads in the order of their rows. No
// payload is read ahead twice, so other orders cost little.
func (t *Tx) payloadToName(d digest.Digest) (p Payload, found bool, err error) {
	if p, found = t.published[d]; found {
		return p, true, nil
	}
	if p, found, err = t.View.Payload(d); err != nil || !found || !t.isBulk() || p.ID <= t.readAhead {
		return p, found, err
	}
	from := max(t.readAhead, p.ID-payloadsAhead/4)
	t.readAhead = p.ID + payloadsAhead
	return p, true, t.Payloads(from, func(next *Payload) bool {
		t.remember(next)
		return next.ID < t.readAhead
	})
}
