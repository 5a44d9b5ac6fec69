package api

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/grant"
	"github.com/stardustdb/stardust/history"
)

// MoveRequest says what to move, and where to.
type MoveRequest struct {
	From             string `json:"from" doc:"The path of a file or directory."`
	To               string `json:"to" doc:"Its path from then on, in a directory that exists."`
	Replace          bool   `json:"replace,omitempty" doc:"Replace a node of the same kind; a directory only when it is empty."`
	ExpectedRevision int64  `json:"expectedRevision,omitempty" doc:"The revision that the node must still have; 0 skips the check."`
}

// CopyRequest says what to copy, and where to.
type CopyRequest struct {
	From    string `json:"from" doc:"The path of a file or directory."`
	At      int64  `json:"at,omitempty" minimum:"0" doc:"Copy it as it was at this revision, for example to restore it. 0 means now."`
	To      string `json:"to" doc:"The path of the copy, in a directory that exists."`
	Replace bool   `json:"replace,omitempty" doc:"Overwrite an existing file, or merge into an existing directory, instead of refusing. What the source lacks stays."`
}

type recordOutput struct{ Body Record }

func (h *Handler) addDirectories() {
	h.describe(huma.Operation{
		OperationID: "directory-make", Method: http.MethodPut, Path: "/v1/directories/{path}", Tags: []string{"files"},
		Summary:     "Make a directory and those that are missing on the way.",
		Description: "One commit. An existing directory is returned unchanged.",
		Parameters:  []*huma.Param{pathParam()}, Responses: h.responses(h.schema(Record{}), "200", "201"),
	}, h.makeDirectory)
	huma.Register(h.api, h.operation("move", "/v1/move", MoveRequest{}, "Move or rename a file or directory by path.",
		"One commit; the node keeps its entity and history."),
		func(ctx context.Context, in *struct{ Body MoveRequest }) (*recordOutput, error) {
			record, err := h.move(ctx, &in.Body)
			return answer(record, err)
		})
	huma.Register(h.api, h.operation("copy", "/v1/copy", CopyRequest{}, "Copy a file or directory by path, also from the past.",
		"No bytes are stored again; permissions and times are as they were. One commit, or several when there are more than 4096 files and directories: if one fails, the partial copy is removed."),
		func(ctx context.Context, in *struct{ Body CopyRequest }) (*recordOutput, error) {
			record, err := h.copy(ctx, &in.Body)
			return answer(record, err)
		})
}

// operation declares a write that takes a document.
func (h *Handler) operation(id, path string, request any, summary, description string) huma.Operation {
	h.documents[path] = documentRoute{mayWrite, h.schema(request)}
	responses := h.responses(h.schema(Record{}), "200")
	delete(responses["200"].Content, typeDUST) // huma writes the answer, and knows only JSON
	return huma.Operation{
		OperationID: id, Method: http.MethodPost, Path: path, Summary: summary, Description: description,
		Tags: []string{"files"}, MaxBodyBytes: h.options.MaxDocument, Responses: responses,
		// admit has read the body. A deadline that nobody clears would cancel a long write.
		BodyReadTimeout: -1,
	}
}

func answer(record stardust.Record, err error) (*recordOutput, error) {
	if err != nil {
		return nil, problemOf(err)
	}
	return &recordOutput{newRecord(record)}, nil
}

func newRecord(record stardust.Record) Record {
	out := Record{Entity: record.Entity, Parent: record.Parent, Revision: record.Revision, Name: record.Name, Kind: string(record.Kind)}
	if record.Kind == stardust.KindFile {
		out.Size, out.Digest = &record.Size, &Digest{record.Digest.String()}
	}
	return out
}

func (h *Handler) makeDirectory(w http.ResponseWriter, r *http.Request) {
	ctx := r.Context()
	err := mayWrite(ctx)
	var record stardust.Record
	var made bool
	if err == nil {
		record, made, err = h.makeDirectories(ctx, grant.From(ctx).Path(r.PathValue("path")))
	}
	if err != nil {
		writeProblem(w, r, err)
		return
	}
	status := http.StatusOK
	if made {
		status = http.StatusCreated
	}
	writeValue(w, r, status, record)
}

func (h *Handler) makeDirectories(ctx context.Context, path string) (record stardust.Record, made bool, err error) {
	record, made, err = h.now(ctx).MakeDirectories(path)
	if made || err != nil {
		return record, made, err
	}
	err = history.CatchUp(ctx, h.db) // another machine may just have removed it
	if err != nil {
		return record, false, err
	}
	return h.now(ctx).MakeDirectories(path)
}

func (h *Handler) move(ctx context.Context, in *MoveRequest) (record stardust.Record, err error) {
	if err := mayWrite(ctx); err != nil {
		return record, err
	}
	if strings.Trim(in.From, "/") == "" {
		return record, badRequest("from: the root cannot be moved")
	}
	tree := h.now(ctx)
	from := grant.From(ctx).Path(in.From)
	_, err = tree.Resolve(from) // if it is gone, that is no conflict
	if err := cmp.Or(err, checkDestination(ctx, tree, in.To)); err != nil {
		return record, err
	}
	to := strings.TrimRight(grant.From(ctx).Path(in.To), "/")
	return tree.Rename(from, to, &stardust.RenameOptions{New: !in.Replace, ExpectedRevision: in.ExpectedRevision})
}

// checkDestination refuses a path that is in no directory, in the words of a request.
func checkDestination(ctx context.Context, tree stardust.Tree, path string) error {
	if strings.Trim(path, "/") == "" {
		return badRequest("to: the root cannot be the destination")
	}
	names := split(grant.From(ctx).Path(path))
	parent, err := tree.Resolve(strings.Join(names[:len(names)-1], "/"))
	if err == nil && parent.Kind != stardust.KindDirectory {
		err = badRequest("to: the parent is a file")
	}
	return err
}

// split returns the names of a path.
func split(path string) []string {
	return strings.FieldsFunc(path, func(c rune) bool { return c == '/' })
}
