package bucketdb

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// A memoryDB forgets, and keeps its journal, by the rules of package catalog.

// memoryForget says what to forget.
type memoryForget struct {
	keep     uint64 // a bit for each revision before the latest, which always stays
	purge    int    // if not zero, all revisions stay, and it picks a file that goes from them
	unnamed  bool   // content that no file has goes
	unlisted bool   // the journal does not say what changed, as after an earlier release's forget
}

// memoryEntry is an entry of the journal. If first equals last, the changes are not known.
type memoryEntry struct {
	first, last      int64
	id               catalog.ForgetID
	through          int64 // the changes to later transactions are not listed
	records          []memoryEdit
	payloads, chunks []int64
	purge            bool
}

// memoryEdit is a transaction that was removed, or whose facts about some entities changed.
type memoryEdit struct {
	was      replica.Record
	entities []int64
}

// forget carries out a change's forget, and reports whether that changed anything.
func (d *memoryDB) forget(c *change) bool {
	versions, before := d.versions(), d.memoryTables
	f := &pastForget{parent: d.forgot, label: c.label}
	if c.forget.purge > 0 && len(versions) > 0 {
		entity := slices.Sorted(maps.Keys(versions))[c.forget.purge%len(versions)]
		f.label, f.purged = "", versions[entity][0].name // its commit has the label
		delete(versions, entity)
		d.add(c, []catalog.Fact{catalog.Raw(catalog.Root, catalog.AttributePurge, []byte("1"))})
	} else {
		d.gaps = gapsOf(d.at.Transaction, func(revision int64) bool {
			return !before.gaps.Has(revision) && (c.forget.keep<<1|1)>>((d.at.Transaction-revision)/2)&1 == 1
		})
	}
	e := memoryEntry{first: d.at.Forgets, last: d.at.Forgets + 1, through: math.MaxInt64, purge: f.purged != ""}
	binary.BigEndian.PutUint64(e.id[:], uint64(c.time.Nanosecond()%1e6))
	e.records = d.rewrite(versions)
	f.payloads, f.chunks = d.dropContent(namedBy(before.records), c.forget.unnamed && d.commit != nil)
	if !e.purge && len(f.payloads) == 0 && slices.Equal(d.gaps, before.gaps) {
		d.memoryTables = before
		return false
	}
	for _, p := range f.payloads {
		e.payloads = append(e.payloads, p.Row)
	}
	for _, c := range f.chunks {
		e.chunks = append(e.chunks, c.Row)
	}
	if c.forget.unlisted && !e.purge {
		e = memoryEntry{first: e.last, last: e.last, id: e.id}
	}
	d.note(e, d.journalLimit)
	d.at.Forgets, d.forgot = e.last, f
	f.after = d.memoryTables
	d.past.addForget(e.id, f)
	return true
}

// gapsOf returns the gaps between the revisions that are kept, which the latest is.
func gapsOf(latest int64, kept func(revision int64) bool) catalog.Gaps {
	var ranges []byte
	count := uint64(0)
	for revision := int64(2); revision < latest; revision += 2 {
		if first := revision; !kept(first) {
			for !kept(revision) {
				revision += 2
			}
			ranges, count = append(binary.AppendUvarint(binary.AppendUvarint(ranges, uint64(first)), uint64(revision-1)), 0), count+1
		}
	}
	// Only package catalog makes gaps: from a removal's encoding, which ends with their count.
	empty := catalog.AppendRemoval(nil, new(catalog.Removal))
	r, err := catalog.DecodeRemoval(append(binary.AppendUvarint(empty[:len(empty)-1], count), ranges...))
	if err != nil {
		panic(err)
	}
	return r.Gaps
}

// rewrite reduces the records to the facts that lead to the versions that a kept revision shows.
func (t *memoryTables) rewrite(versions map[int64][]memoryVersion) (edits []memoryEdit) {
	facts := make(map[int64][]catalog.Fact) // by revision
	for entity, list := range versions {
		var last *memoryVersion
		for i, v := range list {
			switch {
			case v.removed && last != nil:
				facts[v.revision] = append(facts[v.revision], retracted(entity)...)
			case v.removed, i+1 < len(list) && t.gaps.KeptFrom(v.revision) >= list[i+1].revision:
			case last == nil:
				facts[v.revision], last = append(facts[v.revision], created(entity, v.name, v.content)...), &v
			default:
				facts[v.revision], last = append(facts[v.revision], catalog.Digest(entity, catalog.AttributeDigest, v.content)), &v
			}
		}
	}
	var records []replica.Record
	for _, r := range t.records {
		tr, edit := decoded(r), memoryEdit{was: r}
		var left []catalog.Fact
		for _, entity := range entitiesOf(tr.Facts) {
			was, now := factsAbout(tr.Facts, entity), factsAbout(facts[r.ID], entity)
			if entity == catalog.Root && !t.gaps.Has(r.ID) {
				now = was
			}
			if left = append(left, now...); len(now) != len(was) {
				edit.entities = append(edit.entities, entity)
			}
		}
		gone := len(left) == 0 && t.gaps.Has(r.ID)
		if tr.Facts = left; !gone {
			records = append(records, replica.Record{ID: r.ID, Bytes: catalog.AppendRecord(nil, tr)})
		}
		if gone || edit.entities != nil {
			edits = append(edits, edit)
		}
	}
	t.records = records
	return edits
}

func entitiesOf(facts []catalog.Fact) (entities []int64) {
	for _, f := range facts {
		entities = append(entities, f.Entity)
	}
	return slices.Compact(entities)
}

func factsAbout(facts []catalog.Fact, entities ...int64) []catalog.Fact {
	return slices.DeleteFunc(slices.Clone(facts), func(f catalog.Fact) bool { return !slices.Contains(entities, f.Entity) })
}

// dropContent removes the payloads that have lost their names, or all without one, and the chunks
// that only those had.
func (t *memoryTables) dropContent(wasNamed map[digest.Digest]bool, all bool) (payloads []replica.Payload, chunks []replica.Chunk) {
	named, freed, used := namedBy(t.records), make(map[int64]bool), make(map[int64]bool)
	t.payloads = slices.DeleteFunc(slices.Clone(t.payloads), func(p replica.Payload) bool {
		goes, rows := !named[p.Digest] && (all || wasNamed[p.Digest]), used
		if goes {
			payloads, rows = append(payloads, p), freed
		}
		for _, e := range p.Entries {
			rows[e.Chunk] = true
		}
		return goes
	})
	t.chunks = slices.DeleteFunc(slices.Clone(t.chunks), func(c replica.Chunk) bool {
		goes := freed[c.Row] && !used[c.Row]
		if goes {
			chunks = append(chunks, c)
		}
		return goes
	})
	return payloads, chunks
}

// note adds an entry to the journal, and drops the oldest ones.
func (t *memoryTables) note(e memoryEntry, limit int) {
	t.journal = appended(t.journal[max(0, len(t.journal)+1-max(1, limit)):], e)
}

// remove carries out another file's forgets.
func (t *memoryTables) remove(r *replica.Removal, to replica.Position, journalLimit int) error {
	e := memoryEntry{first: t.at.Forgets, last: to.Forgets, id: r.ID, through: t.at.Transaction, payloads: r.Payloads, chunks: r.Chunks, purge: r.Purge}
	t.chunks = slices.DeleteFunc(slices.Clone(t.chunks), func(c replica.Chunk) bool { return slices.Contains(r.Chunks, c.Row) })
	t.payloads = slices.DeleteFunc(slices.Clone(t.payloads), func(p replica.Payload) bool { return slices.Contains(r.Payloads, p.Row) })
	t.records, t.gaps = slices.Clone(t.records), r.Gaps
	for _, edit := range r.Edits {
		i := slices.IndexFunc(t.records, func(r replica.Record) bool { return r.ID == edit.Transaction })
		if i < 0 {
			continue
		}
		tr := decoded(t.records[i])
		tr.Facts, e.records = edit.Apply(tr.Facts), append(e.records, memoryEdit{t.records[i], edit.Entities})
		if edit.Gone && len(tr.Facts) > 0 {
			return fmt.Errorf("%w: transaction %d is to be removed, but still has facts", catalog.ErrCorrupt, tr.ID)
		}
		if t.records[i].Bytes = catalog.AppendRecord(nil, tr); edit.Gone {
			t.records = slices.Delete(t.records, i, i+1)
		}
	}
	if r.All {
		t.records = nil
	}
	if r.All || e.first == e.last {
		t.journal, e = nil, memoryEntry{first: e.last, last: e.last, id: e.id}
	}
	t.note(e, journalLimit)
	return nil
}

func (d *memoryDB) ForgetID(_ context.Context, n int64) (id catalog.ForgetID, err error) {
	for _, e := range d.tables().journal {
		if e.last == n {
			id = e.id
		}
	}
	return id, nil
}

func (d *memoryDB) HadRecord(_ context.Context, id int64, sum uint64) (bool, error) {
	return d.tables().had(func(r replica.Record) bool { return r.ID == id && catalog.ShortSum(digest.Of(r.Bytes)) == sum }), nil
}

// had reports whether a condition holds for a record, as it is or as the journal remembers it.
func (t *memoryTables) had(is func(replica.Record) bool) bool {
	return slices.ContainsFunc(t.records, is) || slices.ContainsFunc(t.journal, func(e memoryEntry) bool {
		return slices.ContainsFunc(e.records, func(edit memoryEdit) bool { return is(edit.was) })
	})
}

func (d *memoryDB) RemovalSince(ctx context.Context, at replica.Position) (*replica.Removal, error) {
	t := d.tables()
	r, edited, reached := &replica.Removal{Gaps: t.gaps}, make(map[int64][]int64), t.at.Forgets
	r.ID, _ = d.ForgetID(ctx, reached) // it never fails
	for _, e := range slices.Backward(t.journal) {
		if reached <= at.Forgets || e.last != reached || e.first == e.last || e.through < at.Transaction {
			break
		}
		for _, edit := range e.records {
			if id := edit.was.ID; id <= at.Transaction {
				edited[id] = append(edited[id], edit.entities...)
			}
		}
		r.Payloads, r.Chunks, r.Purge, reached = append(r.Payloads, e.payloads...), append(r.Chunks, e.chunks...), r.Purge || e.purge, e.first
	}
	if reached > at.Forgets {
		return nil, nil
	}
	set := func(ids []int64) []int64 { return slices.Compact(slices.Sorted(slices.Values(ids))) }
	r.Payloads, r.Chunks = set(r.Payloads), set(r.Chunks)
	for _, id := range slices.Sorted(maps.Keys(edited)) {
		edit := catalog.Edit{Transaction: id, Gone: true, Entities: set(edited[id])}
		if i := slices.IndexFunc(t.records, func(r replica.Record) bool { return r.ID == id }); i >= 0 {
			edit.Gone, edit.Facts = false, factsAbout(decoded(t.records[i]).Facts, edit.Entities...)
		}
		r.Edits = append(r.Edits, edit)
	}
	return r, nil
}
