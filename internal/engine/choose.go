package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/retain"
	"github.com/stardustdb/stardust/internal/tree"
)

// Choice is a decision about what stays, with what it was made from.
type Choice struct {
	retain.Decision
	Commits []retain.Commit
	Rules   retain.Rules
}

// kept returns the revisions that stay, ascending.
func (c *Choice) kept() (revisions []int64) {
	for i, reasons := range c.Reasons {
		if reasons != nil {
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
	history, err := readHistory(v)
	if err != nil {
		return nil, err
	}
	now := e.options.Now()
	pins, err := e.pins(v, now, o.Detach)
	if err != nil {
		return nil, err
	}
	decision, err := retain.Decide(history, retain.Request{
		Rules: rules, Now: now, Zone: o.Zone, Unattended: o.unattended, Grace: o.Grace,
		Pins: append(pins, o.pins...), Drop: o.Revisions,
	})
	if refused, ok := errors.AsType[*retain.RefusedError](err); ok && refused.Missing {
		return nil, cmp.Or(v.Readable(refused.Revision), tree.Refuse(tree.Missing, "%v", refused))
	}
	if err != nil {
		return nil, tree.Refuse(tree.Invalid, "%v", err)
	}
	return &Choice{decision, history.Commits, rules}, nil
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

// readHistory returns the readable revisions, with their runs.
func readHistory(v *catalog.View) (retain.History, error) {
	revisions, err := v.Revisions()
	if err != nil {
		return retain.History{}, err
	}
	rows, err := tree.RunRows(v)
	if err != nil {
		return retain.History{}, err
	}
	runs := make(map[int64]*retain.Run, len(rows))
	for _, row := range rows {
		runs[row.Revision] = &retain.Run{ID: row.ID, Finished: row.Finished, Host: row.Host, Destinations: row.Destinations, Files: row.Files}
	}
	history := retain.History{Commits: make([]retain.Commit, 0, len(revisions))}
	for _, r := range slices.Backward(revisions) {
		history.Commits = append(history.Commits, retain.Commit{ID: r.ID, Time: r.Time, Same: r.Same, Run: runs[r.ID]})
	}
	history.Files, err = readFiles(v, history.Commits)
	return history, err
}

// readFiles describes the paths that runs put to.
func readFiles(v *catalog.View, commits []retain.Commit) (map[string]retain.File, error) {
	files := make(map[string]retain.File)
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
			file, exists, err := readFile(v, path, before)
			if err != nil {
				return nil, err
			}
			if exists {
				files[path] = file
			}
		}
		before = commit.ID
	}
	return files, nil
}

// readFile describes a path, given the readable revision before its first put, and reports whether
// it is a file now.
func readFile(v *catalog.View, path string, before int64) (file retain.File, exists bool, err error) {
	_, exists, err = tree.FileAt(v, path)
	if err != nil || !exists {
		return file, false, err
	}
	earlier, replaced, err := tree.FileAt(v.At(before), path)
	if err != nil || !replaced {
		return file, true, err
	}
	shown, err := v.KeptFrom(earlier.Revision)
	if err != nil || shown == earlier.Revision {
		return file, true, err
	}
	file.Earlier = shown
	file.EarlierTime, _, err = v.Time(earlier.Revision)
	return file, true, err
}
