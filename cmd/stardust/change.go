package main

import (
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
)

// mark returns the sign that stands for an action before a path.
func mark(action history.Action) string {
	switch action {
	case history.Created:
		return "+"
	case history.Removed:
		return "-"
	case history.Moved:
		return ">"
	case history.Changed:
		return "~"
	}
	return "="
}

// change is what a transaction did to one node, as --json prints it.
type change struct {
	Action history.Action      `json:"action"`
	Entity int64               `json:"entity"`
	Path   string              `json:"path"`
	From   string              `json:"from,omitempty"`
	Kind   stardust.RecordKind `json:"kind"`
}

func newChanges(list []history.Change) (changes []change) {
	for _, c := range list {
		changes = append(changes, change{c.Action, c.Record.Entity, c.Path, c.From, c.Record.Kind})
	}
	return changes
}

// pathOf returns the absolute path of an entity.
func pathOf(tree stardust.Tree, entity int64) (string, error) {
	names, err := tree.Path(entity)
	var path strings.Builder
	for _, name := range names {
		path.WriteString("/" + name)
	}
	return path.String(), err
}
