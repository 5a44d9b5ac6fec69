package bucketdb

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// change is a write to a memoryDB: a commit, content without a name, or a forget.
type change struct {
	label string
	time  time.Time // below a millisecond, it differs from that of every other in a world
	key   int64     // writes to one key may be conditional on each other

	chunks             [][]byte // of a file's content
	overwrite, removes int      // each picks a file, unless it is zero
	unnamed            bool     // only the content is written
	skips              bool     // a row of chunks was removed before

	forget *memoryForget // if not nil, nothing else happens
}

// newChange draws a change.
func (w *world) newChange(now time.Time) change {
	w.writes++
	c := change{label: fmt.Sprintf("w%d", w.writes), time: now.Add(time.Duration(w.writes) * time.Microsecond).UTC()}
	if w.forgets && w.draw(4) == 0 {
		c.forget = &memoryForget{keep: w.random.Uint64() & (1<<w.draw(8) - 1), unnamed: w.draw(3) == 0, unlisted: w.draw(10) == 0}
		if w.draw(4) == 0 {
			c.forget.purge = 1 + w.draw(100)
		}
		return c
	}
	c.overwrite, c.removes = w.draw(2)*w.draw(100), w.draw(4)/3*w.draw(100)
	for range 1 + w.draw(2) {
		data := fmt.Appendf(nil, "content %d", w.draw(8)) // it may be there, or have been
		if kind := w.draw(12); kind == 0 {
			data = noise.Bytes(w.random.Uint64(), 1500) // beside which a forgotten chunk is little waste
		} else if kind < 8 {
			data = bytes.Repeat(fmt.Appendf(nil, "%s %x", c.label, w.random.Uint64()), 1+w.draw(2)*w.draw(9))
		}
		c.chunks, w.oracle.db.data[digest.Of(data)] = append(c.chunks, data), data
	}
	return c
}

// write makes a change, and reports whether there was anything to do.
func (d *memoryDB) write(c *change) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if c.forget != nil {
		return d.forget(c)
	}
	if c.skips {
		d.at.Chunk++
	}
	content := d.publish(c.chunks)
	if c.unnamed {
		return true
	}
	var files []int64
	if c.overwrite+c.removes > 0 {
		files = d.files()
	}
	entity := d.at.Transaction + 1
	facts := created(entity, "file "+c.label+";", content)
	if len(files) > 0 && c.overwrite > 0 {
		entity = files[c.overwrite%len(files)]
		facts = []catalog.Fact{catalog.Digest(entity, catalog.AttributeDigest, content)}
	}
	if len(files) > 0 && c.removes > 0 && files[c.removes%len(files)] != entity {
		facts = append(facts, retracted(files[c.removes%len(files)])...)
	}
	d.add(c, facts)
	return true
}

func created(entity int64, name string, content digest.Digest) []catalog.Fact {
	return []catalog.Fact{
		catalog.Int64(entity, catalog.AttributeParent, catalog.Root), catalog.String(entity, catalog.AttributeName, name),
		catalog.Digest(entity, catalog.AttributeDigest, content),
	}
}

func retracted(entity int64) []catalog.Fact {
	return []catalog.Fact{
		catalog.Retract(entity, catalog.AttributeParent), catalog.Retract(entity, catalog.AttributeName), catalog.Retract(entity, catalog.AttributeDigest),
	}
}

// add commits facts. Revisions are the even ids.
func (d *memoryDB) add(c *change, facts []catalog.Fact) {
	d.at.Transaction += 2
	record := replica.Record{ID: d.at.Transaction, Bytes: catalog.AppendRecord(nil, &catalog.Transaction{ID: d.at.Transaction, Time: c.time, Facts: facts})}
	d.records, d.commit = appended(d.records, record), &pastCommit{parent: d.commit, label: c.label, key: c.key, record: record}
	d.past.addCommit(c.time, d.commit)
}

// publish adds the rows that a content lacks, and returns its digest.
func (t *memoryTables) publish(chunks [][]byte) digest.Digest {
	p := replica.Payload{Row: t.at.Payload + 1, Digest: digest.Of(slices.Concat(chunks...))}
	if slices.ContainsFunc(t.payloads, func(there replica.Payload) bool { return there.Digest == p.Digest }) {
		return p.Digest
	}
	for _, data := range chunks {
		c := replica.Chunk{Row: t.at.Chunk + 1, Digest: digest.Of(data), Size: int64(len(data))}
		if i := slices.IndexFunc(t.chunks, func(there replica.Chunk) bool { return there.Digest == c.Digest }); i >= 0 {
			c = t.chunks[i]
		} else {
			t.at.Chunk, t.chunks = c.Row, appended(t.chunks, c)
		}
		p.Size, p.Entries = p.Size+c.Size, append(p.Entries, replica.ChunkRef{Chunk: c.Row, Size: c.Size})
	}
	t.at.Payload, t.payloads = p.Row, appended(t.payloads, p)
	return p.Digest
}

// memoryVersion is a file from one revision on.
type memoryVersion struct {
	revision int64
	name     string
	content  digest.Digest
	removed  bool
}

// versions returns those of each file, in order.
func (t *memoryTables) versions() map[int64][]memoryVersion {
	all := make(map[int64][]memoryVersion)
	for _, r := range t.records {
		for _, f := range decoded(r).Facts {
			if f.Entity == catalog.Root {
				continue
			}
			list := all[f.Entity]
			if len(list) == 0 {
				list = append(list, memoryVersion{revision: r.ID})
			} else if last := list[len(list)-1]; last.revision != r.ID {
				list = append(list, memoryVersion{revision: r.ID, name: last.name, content: last.content})
			}
			switch v := &list[len(list)-1]; f.Value.Kind {
			case catalog.Retracted:
				v.removed = true
			case catalog.Text:
				v.name = string(f.Value.Bytes)
			case catalog.DigestValue:
				v.content = f.Value.Digest
			default:
			}
			all[f.Entity] = list
		}
	}
	return all
}

// files returns those of the latest revision, ascending.
func (t *memoryTables) files() (entities []int64) {
	for entity, list := range t.versions() {
		if !list[len(list)-1].removed {
			entities = append(entities, entity)
		}
	}
	slices.Sort(entities)
	return entities
}
