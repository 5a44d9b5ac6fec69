package commit

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/attributes"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/tree"
)

// Run is the commits of one command. The queue marks each write whose context carries it
// and that changes the tree. All methods may be called concurrently.
type Run struct {
	queue *Queue
	time  time.Time // of its commits; zero means the present

	mu      sync.Mutex
	mark    tree.RunMark                // with the counts of its commits so far
	planned map[*request]tree.RunCounts // what the writes under way add
}

type runKey struct{}

// NewRun returns a context whose writes are part of a new run. The mark describes it; its
// identity and counts are filled in. If at is not zero, it is the time of the commits.
func (q *Queue) NewRun(ctx context.Context, mark tree.RunMark, at time.Time) (context.Context, *Run) {
	mark.ID = rand.Text()[:12]
	r := &Run{queue: q, time: at, mark: mark, planned: make(map[*request]tree.RunCounts)}
	return context.WithValue(ctx, runKey{}, r), r
}

// RunOf returns the run of this queue that a context carries, or nil.
func (q *Queue) RunOf(ctx context.Context) *Run {
	if r, ok := ctx.Value(runKey{}).(*Run); ok && r.queue == q {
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

// Fail counts things that the run could not bring.
func (r *Run) Fail(n int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mark.Failed += n
}

// Finish makes a commit that says that the run is complete, and returns its revision. It makes
// none, and returns zero, if the run's last commit said so, or if the run changed nothing and
// the one before it was complete. No other write of the run may be under way.
func (r *Run) Finish(ctx context.Context) (int64, error) {
	r.mu.Lock()
	mark := r.mark
	r.mu.Unlock()
	if mark.Finished {
		return 0, nil
	}
	if mark.Commits == 0 {
		open := false
		err := r.queue.catalog.Read(ctx, catalog.Live, func(v *catalog.View) (err error) {
			open, err = followsUnfinished(v, &mark)
			return err
		})
		if err != nil || !open {
			return 0, err
		}
	}
	return r.queue.Commit(context.WithValue(ctx, runKey{}, r), Write{Plan: func(p *Plan) error {
		p.FinishRun()
		p.marked = true
		return nil
	}})
}

// followsUnfinished reports whether the last run into one of a run's destinations was cut short.
func followsUnfinished(v *catalog.View, mark *tree.RunMark) (bool, error) {
	if len(mark.Destinations) == 0 {
		return false, nil
	}
	for _, name := range mark.Attributes() {
		note, err := v.Note(name)
		if err != nil {
			return false, err
		}
		if note.Value == nil {
			continue
		}
		if last, err := tree.ParseRunMark(note.Value); err != nil || !last.Finished {
			return err == nil, err
		}
	}
	return false, nil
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
	text, err := json.Marshal(mark)
	for _, name := range mark.Attributes() {
		p.Note(name, text)
	}
	return err
}

// noteFile adds a path that was put to, if there is one, to the mark of a stepwise run. r.mu is held.
func (r *Run) noteFile(names []string) {
	if names == nil || !r.mark.Stepwise || len(r.mark.Files) == tree.MaxRunFiles {
		return
	}
	if path := "/" + strings.Join(names, "/"); !slices.Contains(r.mark.Files, path) {
		r.mark.Files = append(r.mark.Files, path)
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
