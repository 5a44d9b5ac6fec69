package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/gateway/grant"
)

// UndoRequest says which commit to take back.
type UndoRequest struct {
	Revision int64  `json:"revision" minimum:"1" doc:"The commit's revision."`
	Path     string `json:"path,omitempty" doc:"Take back only what it did at and beneath this path."`
	Run      bool   `json:"run,omitempty" doc:"Take back all commits of its run."`
	Report   bool   `json:"report,omitempty" doc:"Answer with the changes, or with all conflicts."`
}

// Undone says what an undo has changed.
type Undone struct {
	Commit  int64        `json:"commit" doc:"The revision that it made, or the last of several."`
	Changes []Difference `json:"changes" nullable:"false"`
}

// Difference is what an undo did to one node. A node that it moved and changed has two.
type Difference struct {
	Action string `json:"action" enum:"created,changed,moved,removed,patched"`
	Path   string `json:"path" doc:"It begins with a slash."`
	From   string `json:"from,omitempty" doc:"Where a moved node was."`
	Kind   string `json:"kind" enum:"file,directory"`
}

// ConflictReport lists what keeps a commit from being undone.
type ConflictReport struct {
	Conflicts []string           `json:"conflicts" nullable:"false" doc:"The paths."`
	Details   []history.Conflict `json:"details" nullable:"false" doc:"For each path, what the commit did (source), and what later ones did (target)."`
}

func (h *Handler) addUndoRoutes() {
	op := h.describeWrite("undo", "/v1/undo", UndoRequest{}, "Take back what a commit did, by new commits.",
		"It is a conflict, with the code changed_since, if a later commit changed the same thing, and with nothing_to_undo if nothing is left to take back. "+
			"Attributes that the account may not patch stay as they are.")
	op = h.withNoContent(op)
	op.Responses["200"] = &huma.Response{Description: "The report", Content: map[string]*huma.MediaType{typeJSON: {Schema: h.schema(Undone{})}}}
	huma.Register(h.api, op, func(ctx context.Context, in *struct{ Body UndoRequest }) (*huma.StreamResponse, error) {
		undone, err := h.undo(ctx, &in.Body)
		refused, hasConflicts := errors.AsType[*history.ConflictError](err)
		switch {
		case hasConflicts && in.Body.Report:
			problem := problemOf(err)
			problem.Report = &ConflictReport{refused.Paths(), refused.Conflicts}
			return nil, problem
		case err != nil:
			return nil, problemOf(err)
		}
		return &huma.StreamResponse{Body: func(answer huma.Context) {
			if !in.Body.Report {
				answer.SetStatus(http.StatusNoContent)
				return
			}
			answer.SetHeader("Content-Type", typeJSON)
			_ = json.NewEncoder(answer.BodyWriter()).Encode(undone) // fails only if the client is gone
		}}, nil
	})
}

func (h *Handler) undo(ctx context.Context, in *UndoRequest) (*Undone, error) {
	top, err := h.historyRoot(ctx)
	if err != nil {
		return nil, err
	}
	g, scope := grant.From(ctx), top.scope(top.path)
	outcome, err := history.TakeBack(ctx, h.db, in.Revision, &history.UndoOptions{Scope: scope, Path: in.Path, Run: in.Run, Guard: accountGuard{g}})
	return newUndone(outcome, len(splitPath(top.path))), err
}

// newUndone converts an outcome. depth is the number of names in the path of the account's root.
func newUndone(outcome history.Outcome, depth int) *Undone {
	relative := func(path string) string {
		names := splitPath(path)
		return "/" + strings.Join(names[min(depth, len(names)):], "/")
	}
	undone := &Undone{outcome.Commit, make([]Difference, len(outcome.Changes))}
	for i, d := range outcome.Changes {
		undone.Changes[i] = Difference{Action: string(d.Action), Path: relative(d.Path()), Kind: string(cmp.Or(d.After, d.Before).Record.Kind)}
		if d.Action == history.Moved {
			undone.Changes[i].From = relative(d.Before.Path)
		}
	}
	return undone
}

// Deletion is a file or directory that was deleted.
type Deletion struct {
	Path     string    `json:"path" doc:"Where it would be now. It begins with a slash."`
	From     string    `json:"from" doc:"Where it was at the revision in at; another path if its directory has moved since."`
	At       int64     `json:"at" doc:"A revision that has it: the last, or for a directory one from before its contents were deleted."`
	Kind     string    `json:"kind" enum:"file,directory"`
	Size     int64     `json:"size,omitempty" doc:"A file's size in bytes."`
	Revision int64     `json:"revision" doc:"The revision that deleted it."`
	Time     time.Time `json:"time,omitzero" required:"false" doc:"When that was committed."`
	Author   string    `json:"author,omitempty" doc:"The user or token that deleted it."`
}

// RestoreDeletedRequest says what to bring back.
type RestoreDeletedRequest struct {
	Seen

	Paths []string `json:"paths" minItems:"1" maxItems:"4096" doc:"The paths of deleted files and directories, as deleted-list has them."`
}

// Deletions are what was deleted beneath a path.
type Deletions struct {
	Deleted  []Deletion `json:"deleted" nullable:"false"`
	Complete bool       `json:"complete" doc:"There are no earlier ones."`
	Revision int64      `json:"revision" required:"false" doc:"The latest revision when the list was begun."`
}

func (h *Handler) addDeletedFileRoutes() {
	h.addRawRoute(huma.Operation{
		OperationID: "deleted-list", Method: http.MethodGet, Path: "/v1/deleted/{path}", Tags: []string{"history"},
		Summary: "List what was deleted beneath a directory and can be restored, the latest first.",
		Description: "A deleted directory stands for the contents that went with it and that its revision has. Its other contents are listed by themselves. " +
			"A name that is in use again is left out: versions-list has its past. Links see none.",
		Parameters: []*huma.Param{pathParam(), queryParam("limit", integerSchema(1), "The most to return; the default is 1000.")},
		Responses:  h.responses(h.schema(Deletions{}), "200"),
	}, serveUncached(h.listDeletedFiles))
	huma.Register(h.api, h.withNoContent(h.describeWrite("deleted-restore", "/v1/restore-deleted", RestoreDeletedRequest{}, "Bring deleted files and directories back.",
		"A directory comes back with what was deleted from it just before. Missing directories above are made. A path that exists is left as it is.")),
		func(ctx context.Context, in *struct{ Body RestoreDeletedRequest }) (*struct{}, error) {
			return nil, problemOrNil(h.restoreDeleted(ctx, &in.Body))
		})
}

// deletionScope returns the part of the history whose deletions a request may see.
func (h *Handler) deletionScope(ctx context.Context) (history.Scope, error) {
	top, err := h.historyRoot(ctx)
	return top.scope(top.path), err
}

func (h *Handler) restoreDeleted(ctx context.Context, in *RestoreDeletedRequest) error {
	if err := checkMayWrite(ctx); err != nil {
		return err
	}
	err := history.CatchUp(ctx, h.db) // paths that exist are skipped, so see the latest state
	if err != nil {
		return err
	}
	scope, err := h.deletionScope(ctx)
	if err != nil {
		return err
	}
	paths := make([]string, len(in.Paths))
	for i, path := range in.Paths {
		paths[i] = grant.From(ctx).Path(path)
	}
	return h.ifUnchanged(ctx, in.claims(ctx, tree.NodeOnly, in.Paths...), func(ctx context.Context) error {
		_, err := history.RestoreDeleted(ctx, h.db, paths, scope)
		return err
	})
}

func (h *Handler) listDeletedFiles(r *http.Request) (*Deletions, error) {
	ctx, out := r.Context(), &Deletions{Deleted: []Deletion{}, Complete: true}
	limit, err := limitOf(r.URL.Query(), 1000)
	if err != nil || isShareLinkRequest(ctx) {
		return out, err
	}
	scope, err := h.deletionScope(ctx)
	if err != nil {
		return nil, err
	}
	latest, err := h.db.Snapshot()
	if err != nil {
		return nil, err
	}
	out.Revision = latest.Revision()
	var last Deletion // the previous deletion, since those of one commit are adjacent
	for d, err := range history.Deletions(ctx, h.db, pathOf(r), scope) {
		if err != nil {
			return nil, err
		}
		if len(out.Deleted) == limit {
			out.Complete = false
			break
		}
		if d.Revision != last.Revision {
			if last.Time, err = h.times.Of(h.db, d.Revision); err != nil {
				return nil, err
			}
			if last.Author, err = (*core.DB)(h.db).RevisionAuthor(d.Revision); err != nil {
				return nil, err
			}
		}
		last = Deletion{d.Path, d.From, d.At, string(d.Record.Kind), d.Record.Size, d.Revision, last.Time, last.Author}
		out.Deleted = append(out.Deleted, last)
	}
	return out, nil
}
