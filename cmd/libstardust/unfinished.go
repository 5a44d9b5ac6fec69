//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// codeNotFinished says that closing a database has dropped files that were still being written.
const codeNotFinished = "not_finished"

// unfinishedFiles has the paths of the files that a program has begun, and has neither finished nor closed. Those of a
// batch are not among them, since its commit fails. It is safe for concurrent use.
type unfinishedFiles struct {
	mu    sync.Mutex
	paths map[*fileWriter]string
}

func (u *unfinishedFiles) add(w *fileWriter) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.paths == nil {
		u.paths = make(map[*fileWriter]string)
	}
	u.paths[w] = w.target.path
}

func (u *unfinishedFiles) remove(w *fileWriter) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.paths, w)
}

// sortedPaths returns each path once.
func (u *unfinishedFiles) sortedPaths() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Compact(slices.Sorted(maps.Values(u.paths)))
}

// notFinishedResult returns the result of a close that has dropped the files at the given paths, or success if there
// are none.
func notFinishedResult(paths []string) C.stardust_result {
	if len(paths) == 0 {
		return 0
	}
	named := tree.Quote(paths[0])
	if len(paths) > 1 {
		named += fmt.Sprintf(" and %d more", len(paths)-1)
	}
	report, _ := documentOf(map[string]any{"paths": paths}) // without the report, the error's text still names a path
	return newResult(report, &stardust.Error{
		Status: stardust.StatusInvalidArgument, Code: codeNotFinished, Op: "close",
		Message: "the database is closed, but what was written to " + named + " is dropped; first finish each stream, or close it to give it up",
	})
}
