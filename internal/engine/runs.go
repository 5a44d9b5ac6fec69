package engine

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/retain"
	"github.com/stardustdb/stardust/internal/tree"
)

// readHistory returns the readable revisions, with their runs.
func readHistory(v *catalog.View, rules retain.Rules) (history retain.History, err error) {
	revisions, err := v.Revisions()
	if err != nil {
		return history, err
	}
	rows, err := tree.RunRows(v)
	if err != nil {
		return history, err
	}
	runs := make(map[int64]*retain.Run, len(rows))
	for _, row := range rows {
		runs[row.Revision] = &retain.Run{
			ID: row.ID, Finished: row.Finished, Series: row.Series, Ended: row.Ended,
			Host: row.Host, Destinations: row.Destinations, Files: row.Files,
		}
		history.PutBefore = append(history.PutBefore, row.PutBefore...)
	}
	for _, r := range slices.Backward(revisions) {
		history.Commits = append(history.Commits, retain.Commit{ID: r.ID, Time: r.Time, Same: r.Same, Emptied: r.Emptied, Run: runs[r.ID]})
	}
	if err := readChanged(v, history.Commits, rules); err != nil {
		return history, err
	}
	history.Replaced, err = readReplaced(v, history.Commits)
	return history, err
}

// readChanged notes in each commit under which policies of paths it changed something.
func readChanged(v *catalog.View, commits []retain.Commit, rules retain.Rules) error {
	if len(rules.In) == 0 {
		return nil
	}
	paths := tree.NewPastPaths(v)
	before := int64(0)
	for i := range commits {
		commit := &commits[i]
		if !commit.Same && !rules.Confines(commit.Run) {
			err := paths.Changes(before, commit.ID, func(was, is string) { commit.Changed = rules.AddChange(commit.Changed, was, is) })
			if err != nil {
				return err
			}
		}
		before = commit.ID
	}
	return nil
}

// readReplaced finds the versions from forgotten revisions that the first put to each path replaced.
func readReplaced(v *catalog.View, commits []retain.Commit) (map[string]retain.Replaced, error) {
	all := make(map[string]retain.Replaced)
	seen := make(map[string]bool)
	before := int64(0)
	for _, commit := range commits {
		var paths []string
		if commit.Run != nil {
			paths = commit.Run.Files
		}
		for _, path := range paths {
			if seen[path] {
				continue
			}
			seen[path] = true
			replaced, found, err := forgottenVersion(v, path, before)
			if err != nil {
				return nil, err
			}
			if found {
				all[path] = replaced
			}
		}
		before = commit.ID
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
	if len(c.Ended) == 0 && len(c.kept()) == len(c.Commits) {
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
