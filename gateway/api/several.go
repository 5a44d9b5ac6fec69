package api

import (
	"context"
	"errors"
	"net/http"
	"path"
	"slices"
	"strings"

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
	Exact bool     `json:"exact,omitempty" doc:"Also remove what was added beneath them since."`
}

// revisionOutput is the answer of a write that is one commit.
type revisionOutput struct {
	Revision string `header:"Stardust-Revision" doc:"The commit's revision, which undo takes; absent if nothing changed."`
}

// removalOutput is the answer of a removal.
type removalOutput struct {
	Revision  string `header:"Stardust-Revision" doc:"The commit's revision, which undo takes; absent if there were several."`
	Revisions string `header:"Stardust-Revisions" doc:"The revisions, with commas between them, if the removal was too large for one commit."`
}

func removalOf(revisions []int64) *removalOutput {
	texts := make([]string, len(revisions))
	for i, revision := range revisions {
		texts[i] = revisionHeader(revision)
	}
	if len(texts) == 1 {
		return &removalOutput{Revision: texts[0]}
	}
	return &removalOutput{Revisions: strings.Join(texts, ",")}
}

// withoutAnswer makes an operation one that answers without a document.
func (h *Handler) withoutAnswer(op huma.Operation) huma.Operation {
	op.DefaultStatus, op.Responses = http.StatusNoContent, h.responses(nil, "204")
	return op
}

func (h *Handler) addSeveral() {
	huma.Register(h.api, h.withoutAnswer(h.operation("remove", "/v1/remove", RemoveRequest{}, "Remove several files and directories.",
		"One commit removes all of them or none, unless a recursive removal is too large for that. Earlier versions stay readable.")),
		func(ctx context.Context, in *struct{ Body RemoveRequest }) (*removalOutput, error) {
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
		"Missing directories above them are made. Files that exist get a new version, and what was added since stays, unless exact is set.")),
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

func (h *Handler) removeSeveral(ctx context.Context, in *RemoveRequest) (*removalOutput, error) {
	paths, err := changedPaths(ctx, in.Paths)
	if err != nil {
		return nil, err
	}
	revisions, err := h.now(ctx).DeleteAll(paths, &stardust.DeleteOptions{Recursive: in.Recursive})
	e, failed := errors.AsType[*stardust.Error](err)
	if failed && e.Code == stardust.CodeNotEmpty {
		e.Message += ": set recursive to remove its contents"
	}
	return removalOf(revisions), err
}

func (h *Handler) moveInto(ctx context.Context, in *MoveIntoRequest) (*revisionOutput, error) {
	paths, err := changedPaths(ctx, in.Paths)
	if err != nil {
		return nil, err
	}
	// What lies in another of them leaves that first.
	slices.SortStableFunc(paths, func(a, b string) int { return strings.Count(b, "/") - strings.Count(a, "/") })
	b := h.now(ctx).NewBatch(&stardust.BatchOptions{Separable: true})
	defer func() { _ = b.Close() }() // always nil
	for _, from := range paths {
		to := grant.From(ctx).Path(in.Into) + "/" + path.Base(from)
		_ = b.Rename(from, to, &stardust.RenameOptions{New: true}) // the commit returns its error
	}
	result, err := b.Commit()
	refused, ok := errors.AsType[*stardust.EditError](err)
	if ok {
		return nil, refused.Err
	}
	if result.Revision == 0 {
		return new(revisionOutput), err
	}
	return &revisionOutput{revisionHeader(result.Revision)}, nil
}

// changedPaths returns the paths in the database that a request changes, each once.
func changedPaths(ctx context.Context, given []string) (paths []string, _ error) {
	if err := mayWrite(ctx); err != nil {
		return nil, err
	}
	seen := make(map[string]bool)
	for _, one := range given {
		if trim(one) == "" {
			return nil, badRequest("paths: the root cannot be moved or removed")
		}
		one = strings.Join(split(grant.From(ctx).Path(one)), "/")
		if !seen[one] {
			paths = append(paths, one)
		}
		seen[one] = true
	}
	return paths, nil
}
