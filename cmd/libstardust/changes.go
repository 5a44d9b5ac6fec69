//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"path"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// news is what a wait has found, as documents show it.
type news struct {
	Revision int64    `json:"revision"`
	Cursor   int64    `json:"cursor,omitempty"`
	Commits  []commit `json:"commits"`
}

type commit struct {
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time"`
	Changes  []change  `json:"changes"`
	Erased   int64     `json:"erased"`
}

type change struct {
	Action history.Action      `json:"action"`
	Path   string              `json:"path"`
	From   string              `json:"from,omitempty"`
	Entity int64               `json:"entity"`
	Kind   stardust.RecordKind `json:"kind"`
	Size   int64               `json:"size"`
}

//export stardust_db_changes
func stardust_db_changes(handle C.stardust_db, at *C.stardust_const_char, after, milliseconds C.int64_t, cancel C.stardust_cancel) C.stardust_result {
	p, err := inDatabase(handle, at, 0, 0)
	if err != nil {
		return fail(err)
	}
	if _, err := tree.SplitPath(p.path); err != nil {
		return fail(refused(stardust.StatusInvalidArgument, err.Error()))
	}
	ctx, err := p.of.contextOf(cancel)
	if err != nil {
		return fail(err)
	}
	options := &history.ChangesOptions{Scope: history.Scope{Path: p.path}}
	return p.of.run(func() C.stardust_result {
		found, err := history.Wait(ctx, p.db, int64(after), duration(max(milliseconds, -1)), options)
		if len(found.Commits) == 0 && int64(after) <= found.Revision { // an empty report keeps its form for those who give no cursor
			found.Cursor = 0
		}
		return giveValue(newNews(found, p.path), err)
	})
}

// newNews gives the changes beneath a path their whole paths.
func newNews(found history.News, top string) news {
	shown := news{found.Revision, found.Cursor, []commit{}}
	for _, c := range found.Commits {
		changes := []change{}
		for _, one := range c.Changes.List {
			from := ""
			if one.Action == history.Moved {
				from = path.Join("/", top, one.From)
			}
			changes = append(changes, change{one.Action, path.Join("/", top, one.Path), from, one.Record.Entity, one.Record.Kind, one.Record.Size})
		}
		shown.Commits = append(shown.Commits, commit{c.Transaction.ID, c.Transaction.Time.UTC(), changes, c.Transaction.Purged()})
	}
	return shown
}
