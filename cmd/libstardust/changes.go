//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"path"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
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
	p, err := newLongCall(handle, at, 0, cancel)
	if err != nil {
		return fail(err)
	}
	options := &history.ChangesOptions{Scope: history.Scope{Path: p.path}}
	return p.of.run(func() C.stardust_result {
		found, err := history.Wait(p.ctx, p.db, int64(after), duration(max(milliseconds, -1)), options)
		if len(found.Commits) == 0 && int64(after) <= found.Revision { // an empty report keeps its form for those who give no cursor
			found.Cursor = 0
		}
		return giveValue(newNews(found, p.path), err)
	})
}

// newNews converts what a wait has found beneath a path.
func newNews(found history.News, top string) news {
	shown := news{found.Revision, found.Cursor, []commit{}}
	for _, c := range found.Commits {
		shown.Commits = append(shown.Commits, commit{c.Transaction.ID, c.Transaction.Time.UTC(), changesBeneath(top, c.Changes.List), c.Transaction.Purged()})
	}
	return shown
}

// changesBeneath converts changes whose paths are relative to top, and gives them their whole paths.
func changesBeneath(top string, list []history.Change) []change {
	changes := make([]change, len(list))
	for i, one := range list {
		changes[i] = change{one.Action, path.Join("/", top, one.Path), "", one.Record.Entity, one.Record.Kind, one.Record.Size}
		if one.Action == history.Moved {
			changes[i].From = path.Join("/", top, one.From)
		}
	}
	return changes
}
