package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
)

// tallyRequest names the nodes that a client is about to remove, move or copy.
type tallyRequest struct {
	Paths []string `json:"paths" minItems:"1" maxItems:"4096" doc:"The paths of files and directories, of which none lies beneath another."`
	At    int64    `json:"at,omitempty" minimum:"0" doc:"Count at this revision; 0 means now."`
}

// tally is the answer of /v1/tally.
type tally struct {
	Files        int64 `json:"files" doc:"How many of the paths are files."`
	Directories  int64 `json:"directories" doc:"How many of the paths are directories."`
	FilesBeneath int64 `json:"filesBeneath" doc:"How many files lie beneath those directories, at any depth."`
}

type tallyOutput struct{ Body tally }

func (h *Handler) addTallyRoutes() {
	operation := h.describeWrite("tally", "/v1/tally", tallyRequest{}, "Count the files that a removal, a move or a copy of several paths would take.",
		"It changes nothing, but is for accounts that may write.")
	delete(operation.Responses, "200") // huma describes tallyOutput
	huma.Register(h.api, operation, func(ctx context.Context, in *struct{ Body tallyRequest }) (*tallyOutput, error) {
		counted, err := h.tally(ctx, &in.Body)
		return &tallyOutput{counted}, problemOrNil(err)
	})
}

func (h *Handler) tally(ctx context.Context, in *tallyRequest) (counted tally, _ error) {
	paths, err := changedPaths(ctx, in.Paths)
	if err != nil {
		return tally{}, err
	}
	snapshot, err := h.snapshotAt(ctx, in.At)
	if err != nil {
		return tally{}, err
	}
	view := snapshot.Tree().WithContext(ctx)
	for _, path := range paths {
		if err := counted.add(view, path); err != nil {
			return tally{}, err
		}
	}
	return counted, nil
}

// add counts the node at a path, and the files beneath that node.
func (t *tally) add(view stardust.Tree, path string) error {
	record, err := nodes.Resolve(view, path)
	if err != nil {
		return err
	}
	if record.Kind == stardust.KindFile {
		t.Files++
		return nil
	}
	t.Directories++
	for entry, err := range nodes.Walk(view, record.Entity) {
		if err != nil {
			return err
		}
		if entry.Record.Kind == stardust.KindFile {
			t.FilesBeneath++
		}
	}
	return nil
}
