package api

import (
	"context"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/grant"
)

// RemoveRequest says what to remove.
type RemoveRequest struct {
	Paths     []string `json:"paths" minItems:"1" maxItems:"4096" doc:"The paths of files and directories."`
	Recursive bool     `json:"recursive,omitempty" doc:"Also remove the contents of directories."`
}

// MoveIntoRequest says what to move into which directory.
type MoveIntoRequest struct {
	Paths []string `json:"paths" minItems:"1" maxItems:"4096" doc:"The paths of files and directories, which keep their names."`
	Into  string   `json:"into" doc:"The path of a directory; empty for the root."`
}

// CopyIntoRequest says what to copy into which directory.
type CopyIntoRequest struct {
	Paths []string `json:"paths" minItems:"1" maxItems:"4096" doc:"The paths of files and directories, whose copies have the same names."`
	At    int64    `json:"at,omitempty" minimum:"0" doc:"Copy them as they were at this revision; 0 means now."`
	Into  string   `json:"into" doc:"The path of a directory; empty for the root."`
}

// RestoreRequest says what to bring back.
type RestoreRequest struct {
	Paths []string `json:"paths" minItems:"1" maxItems:"4096" doc:"The paths of files and directories; an empty one is the root."`
	At    int64    `json:"at" minimum:"1" doc:"The revision whose state they get."`
}

// revisionOutput is the answer of a write that is one commit.
type revisionOutput struct {
	Revision string `header:"Stardust-Revision" doc:"The commit's revision, which undo takes; absent if nothing changed."`
}

// withoutAnswer makes an operation one that answers without a document.
func (h *Handler) withoutAnswer(op huma.Operation) huma.Operation {
	op.DefaultStatus, op.Responses = http.StatusNoContent, h.responses(nil, "204")
	return op
}

func (h *Handler) addSeveral() {
	huma.Register(h.api, h.withoutAnswer(h.operation("remove", "/v1/remove", RemoveRequest{}, "Remove several files and directories.",
		"One commit removes all of them or none. Earlier versions stay readable.")),
		func(ctx context.Context, in *struct{ Body RemoveRequest }) (*revisionOutput, error) {
			out, err := h.removeSeveral(ctx, &in.Body)
			return out, problemOrNil(err)
		})
	huma.Register(h.api, h.withoutAnswer(h.operation("move-into", "/v1/move-into", MoveIntoRequest{}, "Move several files and directories into a directory.",
		"One commit: all of them move or none. A name that is taken there is a conflict.")),
		func(ctx context.Context, in *struct{ Body MoveIntoRequest }) (*revisionOutput, error) {
			out, err := h.moveInto(ctx, &in.Body)
			return out, problemOrNil(err)
		})
	huma.Register(h.api, h.withoutAnswer(h.operation("copy-into", "/v1/copy-into", CopyIntoRequest{}, "Copy several files and directories into a directory.",
		"No bytes are stored again. A name that is taken there is a conflict, and then no copy remains.")),
		func(ctx context.Context, in *struct{ Body CopyIntoRequest }) (*struct{}, error) {
			return nil, problemOrNil(h.copyInto(ctx, &in.Body))
		})
	huma.Register(h.api, h.withoutAnswer(h.operation("restore", "/v1/restore", RestoreRequest{}, "Give paths the state that they had at a revision.",
		"Missing directories above them are made. Files that exist get a new version, and what was added since stays.")),
		func(ctx context.Context, in *struct{ Body RestoreRequest }) (*struct{}, error) {
			return nil, problemOrNil(h.restore(ctx, &in.Body))
		})
}

// problemOrNil is [problemOf] of an error that may be nil.
func problemOrNil(err error) error {
	if err == nil {
		return nil
	}
	return problemOf(err)
}

func (h *Handler) removeSeveral(ctx context.Context, in *RemoveRequest) (*revisionOutput, error) {
	tree, nodes, err := h.several(ctx, in.Paths)
	if err != nil {
		return nil, err
	}
	entities := make([]int64, len(nodes))
	for i, node := range nodes {
		entities[i] = node.Entity
		if node.Kind != stardust.KindDirectory || in.Recursive {
			continue
		}
		for _, err := range tree.Children(node.Entity) {
			if err == nil {
				err = newProblem(stardust.StatusInvalidArgument, stardust.CodeNotEmpty, "the directory "+in.Paths[i]+" is not empty: set recursive to remove its contents", http.StatusBadRequest)
			}
			return nil, err
		}
	}
	if err := tree.RemoveAll(entities...); err != nil {
		return nil, err
	}
	return commitOf(tree, entities[0], func(v stardust.Version) bool { return v.Removed }), nil
}

func (h *Handler) moveInto(ctx context.Context, in *MoveIntoRequest) (*revisionOutput, error) {
	tree, nodes, err := h.several(ctx, in.Paths)
	if err != nil {
		return nil, err
	}
	into, err := tree.Resolve(grant.From(ctx).Path(in.Into))
	if err != nil {
		return nil, err
	}
	entities := make([]int64, len(nodes))
	for i, node := range nodes {
		entities[i] = node.Entity
	}
	if err := tree.MoveInto(into.Entity, entities...); err != nil {
		return nil, err
	}
	i := slices.IndexFunc(nodes, func(node stardust.Record) bool { return node.Parent != into.Entity })
	if i < 0 {
		return new(revisionOutput), nil
	}
	return commitOf(tree, entities[i], func(v stardust.Version) bool { return v.Parent == nodes[i].Parent }), nil
}

// commitOf names the commit that ended the last of a node's versions of some kind. The write
// has succeeded, so a failure to find it is no error.
func commitOf(tree stardust.Tree, entity int64, ended func(stardust.Version) bool) *revisionOutput {
	versions, _ := tree.History(entity)
	for _, v := range slices.Backward(versions) {
		if v.Until != 0 && ended(v) {
			return &revisionOutput{revisionHeader(v.Until)}
		}
	}
	return new(revisionOutput)
}

// several returns the nodes at the paths of a request that changes them.
func (h *Handler) several(ctx context.Context, paths []string) (stardust.Tree, []stardust.Record, error) {
	tree := h.now(ctx)
	if err := mayWrite(ctx); err != nil {
		return tree, nil, err
	}
	nodes := make([]stardust.Record, len(paths))
	for i, path := range paths {
		if trim(path) == "" {
			return tree, nil, badRequest("paths: the root cannot be moved or removed")
		}
		var err error
		if nodes[i], err = tree.Resolve(grant.From(ctx).Path(path)); err != nil {
			return tree, nil, err
		}
	}
	return tree, nodes, nil
}
