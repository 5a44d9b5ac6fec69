package past

import (
	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
)

// changeJSON is what a transaction did to one node, as --json prints it.
type changeJSON struct {
	Action history.Action      `json:"action"`
	Entity int64               `json:"entity"`
	Path   string              `json:"path"`
	From   string              `json:"from,omitempty"`
	Kind   stardust.RecordKind `json:"kind"`
}

func newChanges(list []history.Change) (changes []changeJSON) {
	for _, c := range list {
		changes = append(changes, changeJSON{c.Action, c.Record.Entity, c.Path, c.From, c.Record.Kind})
	}
	return changes
}
