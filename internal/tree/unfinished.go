package tree

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/catalog"
)

// UnfinishedRun is a run that has not brought its destination up to date.
type UnfinishedRun struct {
	Destination string
	// LastFinished is the last readable revision that shows the end of an earlier run, or zero.
	LastFinished int64
}

// UnfinishedRuns returns the directories whose last run had not finished at a revision, which is the
// view's. A directory counts wherever it was moved, until it is gone or a later run has covered it. A run
// without a destination counts as one into the root, but only at its own revisions.
func UnfinishedRuns(v *catalog.View, revision int64) (runs []UnfinishedRun, err error) {
	rows, err := currentRuns(v)
	if err != nil {
		return nil, err
	}
	for _, row := range rows {
		if row.Finished {
			continue
		}
		destination, named := row.destination()
		counts := row.Revision == revision
		if !counts && named {
			destination, err = presentPath(v, destination, row.Revision, revision)
			if err != nil {
				return nil, err
			}
			counts = destination != "" && !covered(rows, destination, &row)
		}
		if !counts {
			continue
		}
		last, err := lastFinished(v, row.NoteID)
		if err != nil {
			return nil, err
		}
		runs = append(runs, UnfinishedRun{destination, last})
	}
	slices.SortFunc(runs, func(a, b UnfinishedRun) int { return strings.Compare(a.Destination, b.Destination) })
	return runs, nil
}

// currentRuns returns the marks that a view shows.
func currentRuns(v *catalog.View) (rows []RunRow, err error) {
	names, err := v.NoteNames(runPrefix)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		note, err := v.Note(name)
		if err != nil {
			return nil, err
		}
		if note.Value == nil {
			continue
		}
		mark, err := ParseRunMark(note.Value)
		if err != nil {
			return nil, err
		}
		rows = append(rows, RunRow{catalog.NoteID{Name: name, Revision: note.Revision}, mark})
	}
	return rows, nil
}

// destination returns the one of a mark's destinations that a row stands for, or else the root.
func (r *RunRow) destination() (path string, named bool) {
	if i := slices.Index(r.Attributes(), r.Name); i >= 0 && i < len(r.Destinations) {
		return r.Destinations[i], true
	}
	return "/", false
}

// covered reports whether a later run has brought what one that was cut short owes to a path.
func covered(rows []RunRow, path string, cut *RunRow) bool {
	return slices.ContainsFunc(rows, func(row RunRow) bool {
		if !row.Finished || row.Revision <= cut.Revision {
			return false
		}
		return slices.Contains(row.Destinations, path) || isWithinAny(path, row.Destinations) && row.repeats(&cut.RunMark)
	})
}

// repeats reports whether a run has read all that an earlier one was to read.
func (m *RunMark) repeats(earlier *RunMark) bool {
	if m.Series != "" && m.Series == earlier.Series {
		return true
	}
	if len(earlier.Sources) == 0 && len(m.Sources) > 0 { // no local path has what came from a stream
		return false
	}
	leftOut := func(source string) bool { return !isWithinAny(source, m.Sources) }
	return m.Host == earlier.Host && !slices.ContainsFunc(earlier.Sources, leftOut)
}

func isWithinAny(path string, tops []string) bool {
	return slices.ContainsFunc(tops, func(top string) bool {
		return strings.HasPrefix(filepath.ToSlash(path)+"/", strings.TrimSuffix(filepath.ToSlash(top), "/")+"/")
	})
}

// presentPath returns where the directory that had a path at one revision is at the view's. If it is
// gone, another at that path stands for it. The result is empty if there is none.
func presentPath(v *catalog.View, path string, then, now int64) (string, error) {
	then, err := v.KeptFrom(then)
	if err != nil {
		return "", err
	}
	entity, found, err := directoryAt(v.At(then), path)
	if err != nil {
		return "", err
	}
	if found && entity != catalog.Root {
		moved, err := NewPastPaths(v).of(entity, now)
		if err != nil || moved != "" {
			return moved, err
		}
	}
	_, found, err = directoryAt(v, path)
	if !found {
		return "", err
	}
	return path, nil
}

func directoryAt(v *catalog.View, path string) (entity int64, found bool, err error) {
	names, err := SplitPath(path)
	var at Place
	if err == nil {
		at, err = Find(v, path, names)
	}
	if Refused(err) {
		return 0, false, nil
	}
	return at.Node.Entity, err == nil && at.Depth == len(names) && !at.Node.File, err
}

// lastFinished returns the last readable revision that shows a finished mark before a given one, or zero.
func lastFinished(v *catalog.View, before catalog.NoteID) (last int64, err error) {
	if before.Name == runPrefix {
		return 0, nil
	}
	var bad error
	err = v.AttributeRows(catalog.Root, before.Name, func(a *catalog.AttributeRow) bool {
		var mark RunMark
		mark, bad = ParseRunMark(a.Value)
		if mark.Finished && a.Revision < before.Revision {
			last = a.Revision
		}
		return bad == nil
	})
	if err := cmp.Or(err, bad); err != nil || last == 0 {
		return 0, err
	}
	return v.KeptFrom(last) // a note stays only while a kept revision shows it
}
