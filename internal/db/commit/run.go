package commit

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Run is the commits of one command. The queue marks each write whose context carries it
// and that changes the tree. All methods may be called concurrently.
type Run struct {
	queue *Queue
	time  time.Time // of its commits; zero means the present
	// restores names the marks of the destinations that it makes whole; see tree.WithRestored.
	restores []string

	mu      sync.Mutex
	mark    tree.RunInfo                // with the counts of its commits so far
	planned map[*request]tree.RunCounts // what the writes under way add
	addsTo  func(string) bool           // see AddsTo; may be nil
	// idle has the Files to which a stepwise run has put what was there already.
	idle tree.RunInfo
	// found has the entities of the nodes that its imports have found in their sources, until it commits.
	found []int64
}

type runKey struct{}

// NewRun returns a context whose writes are part of a new run. The mark describes it; its
// identity and counts are filled in. If at is not zero, it is the time of the commits.
func (q *Queue) NewRun(ctx context.Context, mark tree.RunInfo, at time.Time) (context.Context, *Run) {
	mark.ID = rand.Text()[:12]
	r := &Run{queue: q, time: at, restores: tree.RestoredRunNames(ctx), mark: mark, planned: make(map[*request]tree.RunCounts)}
	r.idle.Stepwise = mark.Stepwise
	return context.WithValue(ctx, runKey{}, r), r
}

// RunOf returns the run of this queue that a context carries, or nil.
func (q *Queue) RunOf(ctx context.Context) *Run {
	if r, ok := ctx.Value(runKey{}).(*Run); ok && (r.queue == q || r.queue == q.Predecessor) {
		return r
	}
	return nil
}

// Job returns the machine and the series that the run records.
func (r *Run) Job() (host, series string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mark.Host, r.mark.Series
}

// AddsTo says in which of its destinations the run leaves the files that its sources lack.
func (r *Run) AddsTo(destinations func(path string) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addsTo = destinations
}

// Found says that a node is one of those that the run imports.
func (r *Run) Found(entity int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mark.Commits == 0 {
		r.found = append(r.found, entity)
	}
}

// Announce makes a commit that only says that the run is under way.
func (r *Run) Announce(ctx context.Context) error {
	_, err := r.queue.Commit(context.WithValue(ctx, runKey{}, r), Write{Plan: func(p *Plan) error {
		p.marked = true
		return nil
	}})
	return err
}

// Fail counts things that the run could not bring.
func (r *Run) Fail(n int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mark.Failed += n
}

// Finish makes a commit that says that the run is complete, and returns its revision. It makes
// none, and returns zero, if the run's last commit said so, or if the run changed nothing, makes
// up for none that was cut short, and adds no state to its series. No other write of the run may be under way.
func (r *Run) Finish(ctx context.Context) (int64, error) {
	r.mu.Lock()
	mark := r.mark
	r.mu.Unlock()
	if mark.Finished {
		return 0, nil
	}
	if mark.Commits == 0 {
		needed := false
		err := r.queue.catalog.Read(ctx, catalog.Live, func(v *catalog.View) error {
			settles, errSettles := r.settles(v)
			due, errDue := r.isDue(v)
			needed = settles || due
			return cmp.Or(errSettles, errDue)
		})
		if err != nil || !needed {
			return 0, err
		}
	}
	return r.queue.Commit(context.WithValue(ctx, runKey{}, r), Write{Plan: func(p *Plan) error {
		p.FinishRun()
		p.marked = true
		return nil
	}})
}

// settles reports whether the run, once it is finished, makes up for one that was cut short.
func (r *Run) settles(v *catalog.View) (bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	mark := r.mark
	mark.Finished = true
	for i, name := range mark.Attributes() {
		mark.Adds = r.adds(i)
		settles, err := mark.Follow(v, name)
		if err != nil || settles {
			return settles, err
		}
	}
	return false, nil
}

// isDue reports whether a series lacks the state that the run has found and left unchanged. It adds
// the files of which that is so to the mark.
func (r *Run) isDue(v *catalog.View) (bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	slices.Sort(r.found)
	brings := func(entity int64) bool {
		_, found := slices.BinarySearch(r.found, entity)
		return found
	}
	probe, due := r.mark, false
	probe.Files = nil
	if r.mark.Series != "" {
		probe.Files = r.idle.Files
	}
	for _, path := range slices.Concat(probe.Destinations, probe.Files) {
		isFile := slices.Contains(probe.Files, path)
		if isFile && (slices.Contains(r.mark.Files, path) || len(r.mark.Files) == tree.MaxRunFiles) {
			continue
		}
		lacks, err := probe.IsDue(v, path, brings)
		if err != nil {
			return false, err
		}
		if lacks && isFile {
			r.mark.AddFile(path)
		}
		due = due || lacks
	}
	return due, nil
}

// adds returns the Adds of the run's i-th note. r.mu is held.
func (r *Run) adds(i int) bool {
	return r.addsTo != nil && i < len(r.mark.Destinations) && r.addsTo(r.mark.Destinations[i])
}

// FinishRun says that this write, if it changes anything, is the last of its run.
func (p *Plan) FinishRun() { p.finishes = true }

// sign adds the run's mark to the plan of a write that added some bytes of chunks.
func (r *Run) sign(w *request, p *Plan, bytes int64) error {
	own := tree.RunCounts{Commits: 1, Bytes: bytes}
	for i := range p.facts {
		if entity := p.facts[i].Entity; entity != catalog.Root && (i == 0 || entity != p.facts[i-1].Entity) {
			own.Nodes++
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.planned, w) // it may have been planned before
	w.finishes = p.finishes || r.mark.Stepwise
	if own.Nodes == 0 && !p.marked && !slices.ContainsFunc(p.facts, isOfImport) {
		r.planned[w] = tree.RunCounts{Bytes: bytes} // content that is committed ahead of its names
		for _, names := range p.puts {
			r.idle.AddFile("/" + strings.Join(names, "/"))
		}
		return nil
	}
	r.planned[w] = own
	for _, names := range p.puts {
		r.noteFile(names)
	}
	mark := r.mark
	for _, counts := range r.planned {
		add(&mark.RunCounts, counts)
	}
	mark.Finished = w.finishes
	for i, name := range mark.Attributes() {
		mark.Adds = r.adds(i)
		if _, err := mark.Follow(&p.tx.View, name); err != nil {
			return err
		}
		text, err := json.Marshal(mark)
		if err != nil {
			return err
		}
		p.Annotate(name, text)
	}
	for _, name := range r.restores {
		last, err := p.tx.Annotation(name)
		if err != nil {
			return err
		}
		if mark.Finished && last.Value != nil {
			p.Annotate(tree.RestoredAnnotation(name), []byte(`"`+mark.ID+`"`))
		}
	}
	return nil
}

// noteFile adds a path that was put to, if there is one, to the mark of a stepwise run. r.mu is held.
func (r *Run) noteFile(names []string) {
	if names != nil && r.mark.Stepwise {
		r.mark.AddFile("/" + strings.Join(names, "/"))
	}
}

// isOfImport reports whether a fact is one of the notes that an import writes.
func isOfImport(f catalog.Fact) bool {
	return f.Attribute == tree.AttributeMessage || f.Attribute == attributes.NameRoot
}

// settle is told that a write has ended.
func (r *Run) settle(w *request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if counts, signed := r.planned[w]; signed && counts.Commits > 0 && w.revision != 0 {
		add(&r.mark.RunCounts, counts)
		r.mark.Finished = w.finishes
	} else if signed && counts.Commits == 0 && w.err == nil {
		add(&r.mark.RunCounts, counts)
	}
	delete(r.planned, w)
}

func add(to *tree.RunCounts, more tree.RunCounts) {
	to.Commits += more.Commits
	to.Nodes += more.Nodes
	to.Bytes += more.Bytes
}
