package engine

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// Choice is a decision about what stays, with what it was made from.
type Choice struct {
	retain.Decision
	Commits []retain.Commit
	Rules   retain.Rules

	detaching detaching
	skim      catalog.Skim
	// listed, if not zero, is the revision after which Commits lacks some. All of those stay.
	listed int64
}

// keepsAll reports whether no revision goes.
func (c *Choice) keepsAll() bool {
	return !slices.ContainsFunc(c.Reasons, func(reasons []string) bool { return reasons == nil })
}

// kept returns the revisions that stay, ascending. So do all after the last of them.
func (c *Choice) kept() (revisions []int64) {
	for i, reasons := range c.Reasons {
		if reasons != nil && (c.listed == 0 || c.Commits[i].ID <= c.listed) {
			revisions = append(revisions, c.Commits[i].ID)
		}
	}
	return revisions
}

// Choose returns which revisions a forget would keep, without looking for what it would free.
func (e *Engine) Choose(ctx context.Context, o ForgetOptions) (choice *Choice, err error) {
	err = e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) error {
		choice, err = e.choose(v, &o)
		return err
	})
	return choice, err
}

// choose gathers what package retain decides by, and asks it.
func (e *Engine) choose(v *catalog.View, o *ForgetOptions) (*Choice, error) {
	rules, err := o.rules(v)
	if err != nil {
		return nil, err
	}
	now := e.options.Now()
	var skim catalog.Skim
	if o.unattended {
		skim = skimFor(rules, now)
	}
	history, listed, err := readHistory(v, rules, skim)
	if err != nil {
		return nil, err
	}
	detaching, err := e.findDetaching(v, o)
	if err != nil {
		return nil, err
	}
	pins, err := e.pins(v, now, &detaching)
	if err != nil {
		return nil, err
	}
	if listed != 0 {
		pins = append(pins, retain.Pin{First: listed, Last: catalog.Live, Reason: "within"})
	}
	decision, err := retain.Decide(history, retain.Request{
		Rules: rules, Now: now, Zone: o.Zone, Unattended: o.unattended, Grace: o.Grace,
		Pins: append(pins, o.pins...), Drop: o.Revisions, End: o.EndSeries,
	})
	if refused, ok := errors.AsType[*retain.RefusedError](err); ok && refused.Missing {
		return nil, cmp.Or(v.Readable(refused.Revision), tree.Refuse(tree.Missing, "%v", refused))
	}
	if errors.As(err, new(*retain.UnknownSeriesError)) {
		return nil, tree.Refuse(tree.Missing, "%v", err)
	}
	if err != nil {
		return nil, tree.Refuse(tree.Invalid, "%v", err)
	}
	return &Choice{decision, history.Commits, rules, detaching, skim, listed}, nil
}

// A pass must not cost the revisions of its window, which all stay. They matter only because they push older
// ones out of the counts, so a decision without some of them can only keep more. It keeps hardly more if it has
// the runs, the newest revisions, and one revision of each period that is counted.

// skimNewest is how many of the newest revisions it reads, besides those of the rule "last".
const skimNewest = 256

// skimFor returns which revisions a pass need not read.
func skimFor(rules retain.Rules, now time.Time) catalog.Skim {
	window, last, step := time.Duration(0), 0, 6*time.Hour
	for _, policy := range append(slices.Collect(maps.Values(rules.In)), rules.Policy) {
		if !policy.Empty() && (window == 0 || policy.Window(true) < window) {
			window = policy.Window(true)
		}
		if policy.Hourly != 0 {
			step = 30 * time.Minute
		}
		last = max(last, policy.Last)
	}
	return catalog.Skim{From: now.Add(-window), Until: now, Step: step, Newest: max(last, last+skimNewest)}
}

// rules returns the rules that a forget applies. The stored policies of destinations hold against
// a general one that is only given, so that no job cuts another's backups short.
func (o *ForgetOptions) rules(v *catalog.View) (retain.Rules, error) {
	if o.Policy.Empty() && !o.Stored {
		return retain.Rules{}, nil
	}
	rules, err := tree.StoredRules(v)
	switch {
	case err != nil:
		return retain.Rules{}, err
	case o.In != "":
		return rules.Only(o.In, cmp.Or(o.Policy, rules.For(o.In))), nil
	case !o.Policy.Empty():
		return retain.Rules{Policy: o.Policy, In: rules.In}, nil
	}
	return rules, nil
}

// readHistory returns the readable revisions, with their runs. If the skim has left some out, listed is the
// revision before the first of those.
func readHistory(v *catalog.View, rules retain.Rules, skim catalog.Skim) (history retain.History, listed int64, err error) {
	rows, err := tree.RunRows(v)
	if err != nil {
		return history, 0, err
	}
	runs := make(map[int64]*retain.Run, len(rows))
	for _, row := range rows {
		runs[row.Revision] = &retain.Run{
			ID: row.ID, Finished: row.Finished, Series: row.Series, Ended: row.Ended,
			Host: row.Host, Destinations: row.Destinations, Files: row.Files,
		}
		history.PutBefore = append(history.PutBefore, row.PutBefore...)
	}
	revisions, err := v.Revisions(skim, slices.Sorted(maps.Keys(runs)))
	if err != nil {
		return history, 0, err
	}
	slices.Reverse(revisions)
	history.Commits = make([]retain.Commit, len(revisions))
	for i, r := range revisions {
		history.Commits[i] = retain.Commit{ID: r.ID, Time: r.Time, Same: r.Same, Emptied: r.Emptied, Run: runs[r.ID]}
		if listed == 0 && i > 0 && r.Before != revisions[i-1].ID {
			listed = revisions[i-1].ID
		}
	}
	history.Skimmed = listed != 0
	if err := readChanged(v, history.Commits, revisions, rules); err != nil {
		return history, 0, err
	}
	history.Replaced, err = readReplaced(v, history.Commits, revisions)
	return history, listed, err
}

// readChanged notes in each commit under which policies of paths it changed something.
func readChanged(v *catalog.View, commits []retain.Commit, revisions []catalog.Revision, rules retain.Rules) error {
	if len(rules.In) == 0 {
		return nil
	}
	paths := tree.NewPastPaths(v)
	for i := range commits {
		commit := &commits[i]
		if !commit.Same && !rules.Confines(commit.Run) {
			err := paths.Changes(revisions[i].Before, commit.ID, func(was, is string) { commit.Changed = rules.AddChange(commit.Changed, was, is) })
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// readReplaced finds the versions from forgotten revisions that the first put to each path replaced.
func readReplaced(v *catalog.View, commits []retain.Commit, revisions []catalog.Revision) (map[string]retain.Replaced, error) {
	all := make(map[string]retain.Replaced)
	seen := make(map[string]bool)
	for i, commit := range commits {
		var paths []string
		if commit.Run != nil {
			paths = commit.Run.Files
		}
		for _, path := range paths {
			if seen[path] {
				continue
			}
			seen[path] = true
			replaced, found, err := forgottenVersion(v, path, revisions[i].Before)
			if err != nil {
				return nil, err
			}
			if found {
				all[path] = replaced
			}
		}
	}
	return all, nil
}

// forgottenVersion returns the file that a revision has at a path, if a forgotten revision made it.
func forgottenVersion(v *catalog.View, path string, revision int64) (r retain.Replaced, found bool, err error) {
	file, found, err := tree.FileAt(v.At(revision), path)
	if err != nil || !found {
		return r, false, err
	}
	r.Revision, err = v.KeptFrom(file.Revision)
	if err != nil || r.Revision == file.Revision {
		return r, false, err
	}
	r.Time, _, err = v.Time(file.Revision)
	return r, true, err
}

// remark adds to the notes that a forget rewrites what later decisions must know: which runs have left
// their series, and which jobs have put before. The newest mark has the latter, since that always stays.
func (c *Choice) remark(v *catalog.View, notes map[catalog.AnnotationID][]byte) error {
	if len(c.Ended) == 0 && c.keepsAll() {
		return nil
	}
	rows, err := tree.RunRows(v)
	if err != nil || len(rows) == 0 {
		return err
	}
	newest := slices.MaxFunc(rows, func(a, b tree.RunRow) int { return cmp.Compare(a.Revision, b.Revision) })
	for _, row := range rows {
		var putBefore []retain.Key
		if row.AnnotationID == newest.AnnotationID {
			putBefore = c.PutBefore
		}
		if c.Ended[row.ID] == nil && slices.Equal(row.PutBefore, putBefore) {
			continue
		}
		mark := row.RunInfo
		if notes[row.AnnotationID] != nil { // a purge has scrubbed it
			mark, err = tree.ParseRunInfo(notes[row.AnnotationID])
			if err != nil {
				return err
			}
		}
		mark.Ended = append(mark.Ended, c.Ended[row.ID]...)
		mark.PutBefore = putBefore
		notes[row.AnnotationID], err = json.Marshal(mark)
		if err != nil {
			return err
		}
	}
	return nil
}

// findDeleted returns, for each series that alone keeps its newest run, the path of a file of that run
// which was deleted since. Other series get an empty one. It only informs the owner, and decides nothing.
func (c *Choice) findDeleted(v *catalog.View, also *catalog.Also) ([]string, error) {
	series := c.Series
	deleted := make([]string, len(series))
	var waiting []int
	oldest := catalog.Live
	for i := range series {
		if series[i].Alone {
			waiting = append(waiting, i)
			oldest = min(oldest, series[i].Newest)
		}
	}
	if waiting == nil {
		return deleted, nil
	}
	paths, others := tree.NewPastPaths(v), c.keptForOthers()
	err := v.RemovedFiles(oldest, func(file *catalog.Version) (more bool, err error) {
		if also.Purges(catalog.VersionID{Entity: file.Entity, Revision: file.Revision}) {
			return true, nil
		}
		next, _ := slices.BinarySearch(others, file.Revision)
		shared := next < len(others) && others[next] < file.Until
		for _, i := range waiting {
			deleted[i], err = deletedPath(v, paths, file, &series[i], shared)
			if err != nil {
				return false, err
			}
		}
		waiting = slices.DeleteFunc(waiting, func(i int) bool { return deleted[i] != "" })
		return len(waiting) > 0, nil
	})
	return deleted, err
}

// findLostPuts returns the sorted paths of the files that were put only once, and of which the last version goes
// because they were deleted. It only informs the owner.
func (c *Choice) findLostPuts(v *catalog.View, also *catalog.Also) (lost []string, _ error) {
	if len(c.LonePuts) == 0 || c.keepsAll() {
		return nil, nil
	}
	paths := tree.NewPastPaths(v)
	err := v.ExpiringFiles(c.kept(), func(file *catalog.Version) error {
		if also.Purges(catalog.VersionID{Entity: file.Entity, Revision: file.Revision}) {
			return nil
		}
		last, err := v.KeptBefore(file.Until)
		if err != nil {
			return err
		}
		path, err := paths.Join(file.Parent, file.Name, last)
		if err == nil && c.LonePuts.Has(path) {
			lost = append(lost, path)
		}
		return err
	})
	slices.Sort(lost)
	return slices.Compact(lost), err
}

// keptForOthers returns the states that stay, ascending, without the runs of the series that are Alone.
func (c *Choice) keptForOthers() (revisions []int64) {
	alone := make(map[int64]bool)
	for _, s := range c.Series {
		for _, revision := range s.Kept {
			alone[revision] = alone[revision] || s.Alone
		}
	}
	for i, commit := range c.Commits {
		if c.Reasons[i] != nil && !alone[commit.ID] && (!commit.Same || commit.Run != nil) {
			revisions = append(revisions, commit.ID)
		}
	}
	return revisions
}

// deletedPath returns where the newest run of a series has a removed file, unless another has taken its
// place. A file that is shared with other kept states counts only within the series' own paths.
func deletedPath(v *catalog.View, paths *tree.PastPaths, file *catalog.Version, s *retain.Series, shared bool) (string, error) {
	if s.Newest < file.Revision || file.Until <= s.Newest {
		return "", nil
	}
	path, err := paths.Join(file.Parent, file.Name, s.Newest)
	if err != nil || shared && !s.Covers(path) {
		return "", err
	}
	_, replaced, err := tree.FileAt(v, path)
	if replaced {
		return "", nil
	}
	return path, err
}

// FindDeleted returns the Deleted of a [ForgetReport] for a choice that was carried out. It may read all past versions.
func (e *Engine) FindDeleted(ctx context.Context, c *Choice) (deleted []string, err error) {
	err = e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) error {
		deleted, err = c.findDeleted(v, new(catalog.Also))
		return err
	})
	return deleted, err
}

// Remote is a file or a bucket that this file pushes to or pulls from.
type Remote struct {
	Name   string
	Origin bool
	// Bookmark is zero if none is known to be of this place.
	Bookmark container.Bookmark
}

// Remotes returns the origin, the places of pushes, and those of which only a bookmark is known.
func (e *Engine) Remotes(v *catalog.View) (places []Remote, err error) {
	origin, _, err := v.Origin()
	if err != nil {
		return nil, err
	}
	names, err := e.Container.Pushes()
	if err != nil {
		return nil, err
	}
	bookmarks, err := e.Container.Bookmarks()
	if err != nil {
		return nil, err
	}
	if origin.URL != "" && !slices.Contains(names, origin.URL) {
		names = slices.Insert(names, 0, origin.URL)
	}
	for _, name := range names {
		place := Remote{Name: name, Origin: name == origin.URL}
		i := slices.IndexFunc(bookmarks, func(b container.Bookmark) bool {
			return b.IsOf(name) || place.Origin && b.Remote == container.RemoteID(origin.Identity[:])
		})
		if i >= 0 {
			place.Bookmark = bookmarks[i]
			bookmarks = slices.Delete(bookmarks, i, i+1)
		}
		places = append(places, place)
	}
	return withNameless(places, bookmarks), nil
}

// withNameless adds the bookmarks that do not tell the names of their places. If there is one, and
// one place without a bookmark, these belong together.
func withNameless(places []Remote, bookmarks []container.Bookmark) []Remote {
	lacksOne := func(p Remote) bool { return p.Bookmark.Remote == 0 }
	first := slices.IndexFunc(places, lacksOne)
	if len(bookmarks) == 1 && bookmarks[0].Name == 0 && first >= 0 && !slices.ContainsFunc(places[first+1:], lacksOne) {
		places[first].Bookmark = bookmarks[0]
		return places
	}
	for _, b := range bookmarks {
		places = append(places, Remote{Name: fmt.Sprintf("unnamed-%016x", b.Remote), Bookmark: b})
	}
	return places
}

// detaching is the places that a forget makes the file forget. The zero value has none.
type detaching struct {
	all bool
	one Remote
}

// findDetaching refuses a place that the file does not know.
func (e *Engine) findDetaching(v *catalog.View, o *ForgetOptions) (detaching, error) {
	if o.DetachFrom == "" {
		return detaching{all: o.Detach}, nil
	}
	places, err := e.Remotes(v)
	if err != nil {
		return detaching{}, err
	}
	var names []string
	for _, place := range places {
		if place.Name == o.DetachFrom {
			return detaching{one: place}, nil
		}
		names = append(names, place.Name)
	}
	return detaching{}, tree.Refuse(tree.Missing, "the file has no such place; its places are %q", names)
}

func (d *detaching) takesOrigin() bool { return d.all || d.one.Origin }

func (d *detaching) takes(b container.Bookmark) bool {
	return d.all || b.Remote == d.one.Bookmark.Remote
}

// clear removes the places from the list of pushes, with their bookmarks.
func (d *detaching) clear(c *container.Container) error {
	switch {
	case d.all:
		return c.ClearRemotes()
	case d.one.Name != "":
		return c.RemoveRemote(d.one.Name, d.one.Bookmark.Remote)
	}
	return nil
}
