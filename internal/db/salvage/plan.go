package salvage

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// LostFile is a file whose name is known and whose content is not all there.
type LostFile struct {
	Entity int64
	Path   string
	Digest digest.Digest // zero when it is not known either
	// Earlier is the revision of the version that takes its place, or zero.
	Earlier int64
}

// Plan is the database to make from what was found.
type Plan struct {
	Rows         Rows
	Payloads     []*Payload
	Transactions []*catalog.Transaction
	Gaps         catalog.Gaps // revisions that were forgotten

	// Files and Directories are the counts in the final tree.
	Files, Directories int64
	// LostFiles are left out of it, or have an earlier version there.
	LostFiles []LostFile
	// Incomplete are payloads with missing parts, whether files reference them or not.
	Incomplete []digest.Digest
	// Unsure are nodes whose latest state or place is not known; they are in the lost and
	// found directory, in their last known state.
	Unsure []int64
	// Orphans are payloads without a name that are there as well.
	Orphans []digest.Digest
	// LostTransactions says that there were more transactions than are known.
	LostTransactions bool
}

// orphansTogether is how many orphans are put in the lost and found directory by
// one transaction.
const orphansTogether = 4096

// NewPlan works out what can be kept. It sets f.Doubt if the findings contradict each other.
func NewPlan(ctx context.Context, f *Found, content *Content) (*Plan, error) {
	p := newPayloads(f, content)
	e := newEvents(f, p.byID)
	known := e.transactions()
	p.hints(known)
	plan := &Plan{LostTransactions: !f.LogWhole}
	var failed error
	whole := func(d digest.Digest) bool {
		found, err := p.find(ctx, d)
		if err != nil && failed == nil {
			failed = err
		}
		return found != nil
	}
	t, err := plan.replay(ctx, e, known, whole)
	if err != nil {
		return nil, err
	}
	var nameless []digest.Digest
	for _, row := range f.Payloads {
		if named := p.whole[row.Digest] != nil; !named && whole(row.Digest) && row.Size > 0 {
			nameless = append(nameless, row.Digest)
		}
	}
	if failed != nil {
		return nil, failed
	}
	if f.LogWhole && !e.confirm(t.nodes) {
		f.Doubt = errors.New("the log and the table of nodes are from different points in time")
	}
	if !f.LogWhole || f.Doubt != nil { // otherwise they never had a name
		slices.SortFunc(nameless, compareDigests)
		plan.Orphans = nameless
	}
	plan.listLost(t)
	plan.tidy(t, e, p)
	plan.count(t, p)
	plan.number(f)
	return plan, nil
}

// replay adds the transactions in the form that they take without what is lost.
func (plan *Plan) replay(ctx context.Context, e *events, known []*catalog.Transaction, whole func(digest.Digest) bool) (*tree, error) {
	ids := make([]int64, len(known))
	for i, tr := range known {
		ids[i] = tr.ID
	}
	plan.Gaps = e.found.Gaps.AlignToTransactions(ids)
	t := newTree(e, known, whole)
	for _, tr := range known {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		plan.Transactions = append(plan.Transactions, t.apply(tr, plan.Gaps.Has(tr.ID)))
	}
	return t, nil
}

// hints learns from the transactions which payload a row id belonged to.
func (p *payloads) hints(known []*catalog.Transaction) {
	type state struct{ entity, revision int64 }
	rows := make(map[state]int64)
	recordPayload := func(n *catalog.Node) {
		if _, ok := p.byID[n.Payload]; n.File && !ok {
			rows[state{n.Entity, n.Revision}] = n.Payload
		}
	}
	for _, nodes := range p.Nodes {
		for i := range nodes {
			recordPayload(&nodes[i])
		}
	}
	for _, versions := range p.Versions {
		for i := range versions {
			recordPayload(&versions[i].Node)
		}
	}
	for _, t := range known {
		for i := range t.Facts {
			f := &t.Facts[i]
			if f.Attribute != catalog.AttributeDigest || f.Value.Digest == (digest.Digest{}) {
				continue
			}
			if id, ok := rows[state{f.Entity, t.ID}]; ok && !slices.Contains(p.ids[f.Value.Digest], id) {
				p.ids[f.Value.Digest], p.byID[id] = append(p.ids[f.Value.Digest], id), f.Value.Digest
			}
		}
	}
}

// listLost lists the files whose latest content is lost, and gives each its last whole version.
func (plan *Plan) listLost(t *tree) {
	for entity, n := range t.nodes {
		if n.file && !n.live {
			plan.LostFiles = append(plan.LostFiles, LostFile{Entity: entity, Digest: n.digest})
		}
	}
	slices.SortFunc(plan.LostFiles, func(a, b LostFile) int { return cmp.Compare(a.Entity, b.Entity) })
	for i := range plan.LostFiles {
		plan.LostFiles[i].Earlier = t.fallBack(plan.LostFiles[i].Entity)
	}
}

// tidy moves uncertain nodes to the lost and found directory, and puts nameless
// payloads there.
func (plan *Plan) tidy(t *tree, e *events, p *payloads) {
	t.resolveSlots()
	plan.Unsure = t.detached()
	for entity, n := range t.nodes {
		if entity != t.attic && n.live && (e.unclear[entity] > n.revision || !e.surely(entity, n)) {
			plan.Unsure = append(plan.Unsure, entity)
		}
	}
	slices.Sort(plan.Unsure)
	plan.Unsure = slices.Compact(plan.Unsure)
	for _, entity := range plan.Unsure {
		t.toLostAndFound(entity)
	}
	if !e.found.LogWhole || e.found.Doubt != nil || len(e.found.Lost) > 0 || len(p.broken) > 0 {
		for _, d := range p.orphans() {
			plan.Orphans, p.whole[d] = append(plan.Orphans, d), p.single(d)
		}
	}
	plan.finish(t)
}

// finish adds the transactions that fill the lost and found directory.
func (plan *Plan) finish(t *tree) {
	next := t.attic + 1
	add := func() {
		if facts := t.said(); len(facts) > 0 {
			plan.Transactions = append(plan.Transactions, &catalog.Transaction{ID: next, Time: plan.lastTime(), Facts: facts})
			next++
		}
	}
	if len(plan.Orphans) > 0 {
		t.lostAndFound()
	}
	add()
	for batch := range slices.Chunk(plan.Orphans, orphansTogether) {
		for _, d := range batch {
			t.say(next, catalog.IntFact(next, catalog.AttributeParent, t.attic),
				catalog.TextFact(next, catalog.AttributeName, t.free(slot{t.attic, d.String()}, next).name),
				catalog.DigestFact(next, catalog.AttributeDigest, d))
			next++
		}
		add()
	}
	// The lost and found directory has an id of its own, which no later
	// transaction may take.
	if last := plan.lastID(); t.made && last < t.attic {
		plan.Transactions = append(plan.Transactions, &catalog.Transaction{ID: next, Time: plan.lastTime()})
	}
}

func (plan *Plan) lastTime() time.Time {
	if len(plan.Transactions) == 0 {
		return time.Unix(0, 0).UTC()
	}
	return plan.Transactions[len(plan.Transactions)-1].Time
}

func (plan *Plan) lastID() int64 {
	if len(plan.Transactions) == 0 {
		return 0
	}
	return plan.Transactions[len(plan.Transactions)-1].ID
}

// count says what the plan has in the end, and what it lacks.
func (plan *Plan) count(t *tree, p *payloads) {
	for entity, n := range t.nodes {
		switch {
		case n.file && n.live:
			plan.Files++
		case n.live && entity != t.attic:
			plan.Directories++
		}
	}
	plan.Files += int64(len(plan.Orphans))
	for i := range plan.LostFiles {
		plan.LostFiles[i].Path = t.path(plan.LostFiles[i].Entity)
	}
	for d := range p.broken {
		if d != (digest.Digest{}) {
			plan.Incomplete = append(plan.Incomplete, d)
		}
	}
	slices.SortFunc(plan.Incomplete, compareDigests)
	for _, found := range p.whole {
		plan.Payloads = append(plan.Payloads, found)
	}
	slices.SortFunc(plan.Payloads, func(a, b *Payload) int { return p.offset(a, b) })
}

// offset orders payloads by their position in the damaged file.
func (p *payloads) offset(a, b *Payload) int {
	at := func(x *Payload) int64 {
		if len(x.Chunks) == 0 {
			return -1
		}
		return p.Stored[x.Chunks[0]].Offset
	}
	return cmp.Or(cmp.Compare(at(a), at(b)), compareDigests(a.Digest, b.Digest))
}

func compareDigests(a, b digest.Digest) int { return bytes.Compare(a[:], b[:]) }
