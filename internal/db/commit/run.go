package commit

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/ignore"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Run groups the commits of one command. The queue adds the run's tree.RunInfo, as annotations, to each write that
// changes the tree and whose context carries the run. All methods may be called concurrently.
type Run struct {
	queue *Queue
	// restoredRunNames lists the run annotations of the destinations that this run restores completely; see
	// tree.WithRestored.
	restoredRunNames []string

	mu                   sync.Mutex
	info                 tree.RunInfo                // includes the counts of the run's commits so far
	pendingCounts        map[*request]tree.RunCounts // the counts that the writes in progress will add
	isAddOnlyDestination func(string) bool           // the function given to SetAddOnlyDestinations, or nil
	excluded             ignore.Exclusions           // what the run's imports have left alone
	sources              map[string]string           // by destination, the local path that its origin stands for
	// unchangedPuts lists, in its Files field, the paths to which a stepwise run has put the content that they
	// already had.
	unchangedPuts tree.RunInfo
	// foundEntities lists the entities of the nodes that the run's imports have found in their sources. It is filled only
	// until the run's first commit.
	foundEntities []int64
}

type runKey struct{}

// NewRun starts a run, and returns a context whose writes are part of the run. info describes the run. Its ID and
// counts are filled in automatically.
func (q *Queue) NewRun(ctx context.Context, info tree.RunInfo) (context.Context, *Run) {
	info.ID = rand.Text()[:12]
	if !info.Date.IsZero() {
		info.Date = clampTime(info.Date)
	}
	r := &Run{queue: q, restoredRunNames: tree.RestoredRunNames(ctx), info: info, pendingCounts: make(map[*request]tree.RunCounts)}
	r.unchangedPuts.Stepwise, r.excluded = info.Stepwise, make(ignore.Exclusions)
	return context.WithValue(ctx, runKey{}, r), r
}

// RunOf returns the run that ctx carries, or nil if there is none or it belongs to an unrelated queue.
func (q *Queue) RunOf(ctx context.Context) *Run {
	if r, ok := ctx.Value(runKey{}).(*Run); ok && (r.queue == q || r.queue == q.Predecessor) {
		return r
	}
	return nil
}

// HostAndSeries returns the host name and the retention series that the run records.
func (r *Run) HostAndSeries() (host, series string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.info.Host, r.info.Series
}

// SetAddOnlyDestinations declares to which destinations the run only adds files. In a destination for which the
// function returns true, the run keeps the files that its sources lack.
func (r *Run) SetAddOnlyDestinations(destinations func(path string) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isAddOnlyDestination = destinations
}

// RecordSource records that the run imports a local path, which may be empty, to a path of the tree. uuid is that of
// its file system, or empty. Where one destination has several sources, the directory above them all is its origin.
func (r *Run) RecordSource(path, local, uuid string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var destination string
	for _, top := range r.info.Destinations { // they are sorted, so the innermost comes last
		if treepath.Within(path, top) {
			destination = top
		}
	}
	if destination == "" {
		return
	}
	if r.sources == nil {
		r.sources, r.info.Origins = make(map[string]string), make(map[retain.Key]retain.Origin)
	}
	key := retain.PathKey(destination)
	if other, found := r.sources[destination]; found {
		local = commonDirectory(local, other)
		if uuid != r.info.Origins[key].FileSystem {
			uuid = ""
		}
	}
	r.sources[destination] = local
	r.info.Origins[key] = retain.Origin{Source: retain.PathKey(local), FileSystem: cmp.Or(uuid, retain.NoUUID)}
}

// commonDirectory returns the innermost local path that is at or above two others.
func commonDirectory(a, b string) string {
	for a != b {
		if len(a) < len(b) {
			a, b = b, a
		}
		if filepath.Dir(a) == a || b == "" {
			return ""
		}
		a = filepath.Dir(a)
	}
	return a
}

// RecordReplacement records that the run has imported a file over another.
func (r *Run) RecordReplacement() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.info.Replaces = true
}

// RecordReplay gives the run the origins and the date of the one that it replays. It is called before the first write.
func (r *Run) RecordReplay(original *tree.RunInfo) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.info.Origins, r.info.Date, r.info.IsReplayed = original.Origins, original.Date, original.IsReplayed
	r.info.Replaces = original.Replaces
}

// commitTime returns the time of the run's commits, or zero for the present.
func (r *Run) commitTime() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.info.CommitTime()
}

// RecordExclusions records what one of the run's imports has left alone. The commit that finishes the run stores that.
func (r *Run) RecordExclusions(more ignore.Exclusions) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.Copy(r.excluded, more)
}

// RecordFoundEntity records that the run's import has found the node with this entity in its sources.
func (r *Run) RecordFoundEntity(entity int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.info.Commits == 0 {
		r.foundEntities = append(r.foundEntities, entity)
	}
}

// CommitInProgress makes a commit that only records that the run is in progress.
func (r *Run) CommitInProgress(ctx context.Context) error {
	_, err := r.queue.Commit(context.WithValue(ctx, runKey{}, r), Write{Plan: func(p *Plan) error {
		p.forcesRunInfo = true
		return nil
	}})
	return err
}

// AddFailures adds n to the run's count of items that could not be imported.
func (r *Run) AddFailures(n int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.info.Failed += n
}

// Finish makes a commit that records that the run is complete, and returns the commit's revision. It makes no
// commit, and returns zero, in two cases. The first is that the run's last commit already recorded completion. The
// second is that the run changed nothing, completes no interrupted run, and adds no state to its retention series.
// No other write of the run may be in progress.
func (r *Run) Finish(ctx context.Context) (int64, error) {
	r.mu.Lock()
	info := r.info
	r.mu.Unlock()
	if info.Finished {
		return 0, nil
	}
	if info.Commits == 0 {
		needed := false
		var repeats map[string]string
		err := r.queue.catalog.Read(ctx, catalog.LatestRevision, func(v *catalog.View) error {
			completes, errCompletes := r.completesInterruptedRun(v)
			due, errDue := r.seriesNeedsRecord(v)
			var errRepeats error
			repeats, errRepeats = tree.RepeatSettings(v, info.Destinations)
			needed = completes || due
			return cmp.Or(errCompletes, errDue, errRepeats)
		})
		if err != nil {
			return 0, err
		}
		if !needed {
			r.queue.trySetSettings(ctx, repeats)
			return 0, nil
		}
	}
	return r.queue.Commit(context.WithValue(ctx, runKey{}, r), Write{Plan: func(p *Plan) error {
		p.FinishRun()
		p.forcesRunInfo = true
		return nil
	}})
}

// trySetSettings ignores errors, such as that of a full disk, since the next unchanged import tries again.
func (q *Queue) trySetSettings(ctx context.Context, settings map[string]string) {
	if len(settings) == 0 {
		return
	}
	_ = q.WriteLocal(ctx, false, func(tx *catalog.Tx) (err error) {
		for name, value := range settings {
			err = cmp.Or(err, tx.SetSetting(name, value))
		}
		return err
	})
}

// completesInterruptedRun reports whether this run, once it is finished, makes up for an earlier run that was
// interrupted.
func (r *Run) completesInterruptedRun(v *catalog.View) (bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	info := r.info
	info.Finished = true
	for i, name := range info.Attributes() {
		info.Adds = r.isAddOnlyAt(i)
		completes, err := info.Follow(v, name)
		if err != nil || completes {
			return completes, err
		}
	}
	return false, nil
}

// seriesNeedsRecord reports whether the run must be recorded although it changed nothing, because its retention series lacks
// the state that the run found. It adds the files for which this holds to the run info.
func (r *Run) seriesNeedsRecord(v *catalog.View) (bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	slices.Sort(r.foundEntities)
	brings := func(entity int64) bool {
		_, found := slices.BinarySearch(r.foundEntities, entity)
		return found
	}
	probe, due := r.info, false
	probe.Files = nil
	if r.info.Series != "" {
		probe.Files = r.unchangedPuts.Files
	}
	for _, path := range slices.Concat(probe.Destinations, probe.Files) {
		isFile := slices.Contains(probe.Files, path)
		if isFile && (slices.Contains(r.info.Files, path) || len(r.info.Files) == tree.MaxRunFiles) {
			continue
		}
		lacks, err := probe.IsDue(v, path, brings)
		if err != nil {
			return false, err
		}
		if lacks && isFile {
			r.info.AddFile(path)
		}
		due = due || lacks
	}
	return due, nil
}

// isAddOnlyAt returns the value of RunInfo.Adds for the run's i-th destination. r.mu is held.
func (r *Run) isAddOnlyAt(i int) bool {
	return r.isAddOnlyDestination != nil && i < len(r.info.Destinations) && r.isAddOnlyDestination(r.info.Destinations[i])
}

// FinishRun declares that this write, if it changes anything, is the last write of its run.
func (p *Plan) FinishRun() { p.finishesRun = true }

// annotate adds the run info to the plan p of the write w, as annotations. bytes is the size of the chunks that the
// write added.
func (r *Run) annotate(w *request, p *Plan, bytes int64) error {
	own := tree.RunCounts{Commits: 1, Bytes: bytes}
	for i := range p.facts {
		if entity := p.facts[i].Entity; entity != catalog.Root && (i == 0 || entity != p.facts[i-1].Entity) {
			own.Nodes++
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.pendingCounts, w) // the write may have been planned before, in a group that failed
	w.finishesRun = p.finishesRun || r.info.Stepwise
	if own.Nodes == 0 && !p.forcesRunInfo && !slices.ContainsFunc(p.facts, isImportAnnotation) {
		r.pendingCounts[w] = tree.RunCounts{Bytes: bytes} // content that is committed before any file references it
		for _, names := range p.putPaths {
			r.unchangedPuts.AddFile("/" + strings.Join(names, "/"))
		}
		return nil
	}
	r.pendingCounts[w] = own
	for _, names := range p.putPaths {
		r.recordPutPath(names)
	}
	info := r.info
	for _, counts := range r.pendingCounts {
		addCounts(&info.RunCounts, counts)
	}
	info.Finished = w.finishesRun
	if !info.Finished {
		info.Origins = nil
	}
	for i, name := range info.Attributes() {
		info.Adds = r.isAddOnlyAt(i)
		if info.Finished && i < len(info.Destinations) {
			info.Excluded = r.excluded.Within(info.Destinations[i])
		}
		if _, err := info.Follow(&p.tx.View, name); err != nil {
			return err
		}
		text, err := json.Marshal(info)
		if err != nil {
			return err
		}
		p.Annotate(name, text)
	}
	for _, name := range r.restoredRunNames {
		last, err := p.tx.Annotation(name)
		if err != nil {
			return err
		}
		if info.Finished && last.Value != nil {
			p.Annotate(tree.RestoredAnnotation(name), []byte(`"`+info.ID+`"`))
		}
	}
	return nil
}

// recordPutPath adds the path of a put to the run info, if the run is stepwise and names is not nil. r.mu is held.
func (r *Run) recordPutPath(names []string) {
	if names != nil && r.info.Stepwise {
		r.info.AddFile("/" + strings.Join(names, "/"))
	}
}

// isImportAnnotation reports whether a fact sets one of the annotations that an import writes.
func isImportAnnotation(f catalog.Fact) bool {
	return f.Attribute == tree.AttributeMessage || f.Attribute == attributes.NameRoot
}

// finishWrite is called when a write of the run has ended. If the write succeeded, it adds the write's counts to
// the run info.
func (r *Run) finishWrite(w *request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if counts, signed := r.pendingCounts[w]; signed && counts.Commits > 0 && w.revision != 0 {
		addCounts(&r.info.RunCounts, counts)
		r.info.Finished = w.finishesRun
	} else if signed && counts.Commits == 0 && w.err == nil {
		addCounts(&r.info.RunCounts, counts)
	}
	delete(r.pendingCounts, w)
}

func addCounts(to *tree.RunCounts, more tree.RunCounts) {
	to.Commits += more.Commits
	to.Nodes += more.Nodes
	to.Bytes += more.Bytes
}
