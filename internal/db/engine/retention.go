package engine

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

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
func (c *Choice) remark(v *catalog.View, notes map[catalog.NoteID][]byte) error {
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
		if row.NoteID == newest.NoteID {
			putBefore = c.PutBefore
		}
		if c.Ended[row.ID] == nil && slices.Equal(row.PutBefore, putBefore) {
			continue
		}
		mark := row.RunMark
		if notes[row.NoteID] != nil { // a purge has scrubbed it
			mark, err = tree.ParseRunMark(notes[row.NoteID])
			if err != nil {
				return err
			}
		}
		mark.Ended = append(mark.Ended, c.Ended[row.ID]...)
		mark.PutBefore = putBefore
		notes[row.NoteID], err = json.Marshal(mark)
		if err != nil {
			return err
		}
	}
	return nil
}
