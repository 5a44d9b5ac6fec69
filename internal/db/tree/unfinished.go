package tree

import (
	"bytes"
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// UnfinishedRun is a run that has not brought its destination up to date.
type UnfinishedRun struct {
	Destination string
	// LastFinished is the last readable revision that shows the end of an earlier run or restore, or zero.
	LastFinished int64
	lastCommit   catalog.AnnotationID // the run's last mark
}

// HasChanged reports whether what is at a path differs between the start of the run and the view's revision.
func (r *UnfinishedRun) HasChanged(v *catalog.View, revision int64, path string) (changed bool, _ error) {
	first := r.lastCommit.Revision
	err := v.AnnotationValues(r.lastCommit.Name, func(a *catalog.AttributeRow) bool { // the newest first
		info, bad := ParseRunInfo(a.Value)
		isEarlierRun := a.Revision < r.lastCommit.Revision && (bad != nil || info.Finished)
		if !isEarlierRun {
			first = min(first, a.Revision)
		}
		return !isEarlierRun
	})
	before, errBefore := v.LastKeptBefore(first)
	then, errThen := nodeAt(v.At(before), path)
	now, errNow := nodeAt(v, path)
	if err := cmp.Or(err, errBefore, errThen, errNow); err != nil || then == nil || now == nil {
		return true, err
	}
	err = Compare(operandAt(v, before, then), operandAt(v, revision, now), true, func(Pair) bool {
		changed = true
		return false
	})
	return changed, err
}

// CutRun is what later run infos remember of a run that was cut short.
type CutRun struct {
	Revision int64    `json:"revision"` // of its last commit
	Host     string   `json:"host,omitempty"`
	Series   string   `json:"series,omitempty"`
	Sources  []string `json:"sources,omitempty"`
}

// maxOwed bounds the length of RunInfo.Owed, which each later commit into the destination repeats.
const maxOwed = 8

// Follow sets the Owed of a run info that is to replace the annotation called name. It reports whether the new run
// makes up for a run that was cut short. The new run does if it repeats that run, or has left nothing but its own
// files.
func (m *RunInfo) Follow(v *catalog.View, name string) (makesUp bool, err error) {
	m.Owed = nil
	if name == runPrefix {
		return false, nil
	}
	last, found, err := currentRun(v, name)
	if !found {
		return false, err
	}
	for _, cut := range last.cutRuns() {
		// While the new run is unfinished, its own run info represents a run that it repeats.
		if m.repeats(&cut) || m.Finished && !m.Adds {
			makesUp = true
		} else {
			m.Owed = append(m.Owed, cut)
		}
	}
	m.Owed = m.Owed[max(0, len(m.Owed)-maxOwed):]
	return makesUp, nil
}

// cutRuns returns the unfinished runs that a row tells of, the oldest first.
func (r *RunRow) cutRuns() []CutRun {
	if r.Finished {
		return r.Owed
	}
	return append(slices.Clip(r.Owed), CutRun{r.Revision, r.Host, r.Series, r.Sources})
}

// lacking returns the directory that lacks the files of one of a row's cut runs at a revision, or nothing.
func (r *RunRow) lacking(v *catalog.View, rows []RunRow, cut *CutRun, revision int64) (string, error) {
	destination, named := r.destination()
	if cut.Revision == revision {
		return destination, nil
	}
	if !named {
		return "", nil
	}
	find := movedPath
	if cut.Revision == r.Revision {
		find = presentPath
	}
	path, err := find(v, destination, cut.Revision, revision)
	if err != nil || covered(rows, path, cut) {
		return "", err
	}
	restored, err := v.Annotation(RestoredAnnotation(r.Name))
	if path == destination && restored.Revision > cut.Revision {
		return "", err
	}
	return path, err
}

// UnfinishedRuns returns the directories whose last run had not finished at a revision, which is the
// view's. A directory counts wherever it was moved, until it is gone or restored, or a later run has covered it. A run
// without a destination counts as one into the root, but only at its own revisions.
func UnfinishedRuns(v *catalog.View, revision int64) (runs []UnfinishedRun, err error) {
	// A search for these texts is exact, since quotes within JSON strings are escaped. It saves parsing the finished runs.
	unfinished, err := currentRuns(v, func(a *catalog.AttributeRow) bool {
		return !bytes.Contains(a.Value, []byte(`"finished":true`)) || bytes.Contains(a.Value, []byte(`"owed":`))
	})
	if err != nil || len(unfinished) == 0 {
		return nil, err
	}
	rows, err := currentRuns(v, func(*catalog.AttributeRow) bool { return true })
	if err != nil {
		return nil, err
	}
	for _, row := range unfinished {
		for _, cut := range row.cutRuns() {
			destination, err := row.lacking(v, rows, &cut, revision)
			if err != nil {
				return nil, err
			}
			if destination == "" || slices.ContainsFunc(runs, func(run UnfinishedRun) bool { return run.Destination == destination }) {
				continue
			}
			mark := catalog.AnnotationID{Name: row.Name, Revision: cut.Revision}
			last, err := lastFinished(v, mark)
			if err != nil {
				return nil, err
			}
			runs = append(runs, UnfinishedRun{destination, last, mark})
		}
	}
	slices.SortFunc(runs, func(a, b UnfinishedRun) int { return strings.Compare(a.Destination, b.Destination) })
	return runs, nil
}

// currentRuns returns the run infos that a view shows, in the annotations that isWanted accepts.
func currentRuns(v *catalog.View, isWanted func(*catalog.AttributeRow) bool) (rows []RunRow, _ error) {
	var bad error
	err := v.Annotations(runPrefix, func(a *catalog.AttributeRow) bool {
		if isWanted(a) {
			row := RunRow{Name: a.Name, Revision: a.Revision}
			row.RunInfo, bad = ParseRunInfo(a.Value)
			rows = append(rows, row)
		}
		return bad == nil
	})
	return rows, cmp.Or(err, bad)
}

// currentRun returns the run info that a view shows in the annotation called name.
func currentRun(v *catalog.View, name string) (row RunRow, found bool, err error) {
	annotation, err := v.Annotation(name)
	if err != nil || annotation.Value == nil {
		return row, false, err
	}
	row.AnnotationID = catalog.AnnotationID{Name: name, Revision: annotation.Revision}
	row.RunInfo, err = ParseRunInfo(annotation.Value)
	return row, err == nil, err
}

// destination returns the run info's destination that a row belongs to, or else the root.
func (r *RunRow) destination() (path string, named bool) {
	if i := slices.Index(r.Attributes(), r.Name); i >= 0 && i < len(r.Destinations) {
		return r.Destinations[i], true
	}
	return "/", false
}

// covered reports whether a later run has brought what one that was cut short owes to a path.
func covered(rows []RunRow, path string, cut *CutRun) bool {
	return slices.ContainsFunc(rows, func(row RunRow) bool {
		if !row.Finished || row.Revision <= cut.Revision {
			return false
		}
		destination, named := row.destination()
		if named && destination == path {
			return !row.Adds || row.repeats(cut)
		}
		sameJob := row.Host == cut.Host || row.Series != "" && row.Series == cut.Series
		return sameJob && isWithinAny(path, row.Destinations) && row.repeats(cut)
	})
}

// repeats reports whether a run has read all that an earlier one was to read.
func (m *RunInfo) repeats(earlier *CutRun) bool {
	if m.Series != "" && m.Series == earlier.Series {
		return true
	}
	if len(earlier.Sources) == 0 && len(m.Sources) > 0 { // no local path has what came from a stream
		return false
	}
	leftOut := func(source string) bool { return !isWithinAny(source, m.Sources) }
	return !slices.ContainsFunc(earlier.Sources, leftOut)
}

func isWithinAny(path string, tops []string) bool {
	return slices.ContainsFunc(tops, func(top string) bool {
		return strings.HasPrefix(filepath.ToSlash(path)+"/", strings.TrimSuffix(filepath.ToSlash(top), "/")+"/")
	})
}

// movedPath returns where the directory that had a path at one revision is at the view's, or nothing.
func movedPath(v *catalog.View, path string, then, now int64) (string, error) {
	kept, err := v.FirstKeptAtOrAfter(then)
	if err != nil {
		return "", err
	}
	entity, found, err := directoryAt(v.At(kept), path)
	if !found || entity > then {
		return "", err
	}
	if entity == catalog.Root {
		return path, nil
	}
	return NewPastPaths(v).of(entity, now)
}

// presentPath is movedPath, but if the directory is gone, another at that path stands for it.
func presentPath(v *catalog.View, path string, then, now int64) (string, error) {
	moved, err := movedPath(v, path, then, now)
	if err != nil || moved != "" {
		return moved, err
	}
	_, found, err := directoryAt(v, path)
	if !found {
		return "", err
	}
	return path, nil
}

func directoryAt(v *catalog.View, path string) (entity int64, found bool, err error) {
	names, err := SplitPath(path)
	var at Prefix
	if err == nil {
		at, err = Find(v, path, names)
	}
	if Refused(err) {
		return 0, false, nil
	}
	return at.Node.Entity, err == nil && at.Depth == len(names) && !at.Node.File, err
}

// lastFinished returns the last readable revision that shows a finished run or a restore before a given run info,
// or zero.
func lastFinished(v *catalog.View, before catalog.AnnotationID) (last int64, err error) {
	if before.Name == runPrefix {
		return 0, nil
	}
	var bad error
	err = v.AttributeRows(catalog.Root, before.Name, func(a *catalog.AttributeRow) bool {
		var info RunInfo
		info, bad = ParseRunInfo(a.Value)
		if info.Finished && a.Revision < before.Revision {
			last = a.Revision
		}
		return bad == nil
	})
	errRestored := v.AttributeRows(catalog.Root, RestoredAnnotation(before.Name), func(a *catalog.AttributeRow) bool {
		if a.Revision < before.Revision {
			last = max(last, a.Revision)
		}
		return true
	})
	if err := cmp.Or(err, bad, errRestored); err != nil || last == 0 {
		return 0, err
	}
	return v.FirstKeptAtOrAfter(last) // an annotation is retained only while a kept revision shows it
}
