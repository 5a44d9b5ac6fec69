package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/nodes"
)

// MoveRequest says what to move, and where to.
type MoveRequest struct {
	Seen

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
	Exact   bool   `json:"exact,omitempty" doc:"With replace, remove the attributes that the source lacks. A directory that is copied to its own path also loses the nodes that were added."`
}

type recordOutput struct{ Body Record }

func (h *Handler) addDirectoryRoutes() {
	h.addRawRoute(huma.Operation{
		OperationID: "directory-make", Method: http.MethodPut, Path: "/v1/directories/{path}", Tags: []string{"files"},
		Summary:     "Make a directory and those that are missing on the way.",
		Description: "One commit. An existing directory is returned unchanged. Stardust-Seen is as in file-write, and the answer's Stardust-Path then says where the directory is.",
		Parameters:  []*huma.Param{pathParam(), headerParam(seenHeader)}, Responses: h.responses(h.schema(Record{}), "200", "201"),
	}, h.makeDirectory)
	huma.Register(h.api, h.describeWrite("move", "/v1/move", MoveRequest{}, "Move or rename a file or directory by path.",
		"One commit; the node keeps its entity and history."),
		func(ctx context.Context, in *struct{ Body MoveRequest }) (*recordOutput, error) {
			var record stardust.Record
			err := h.ifUnchanged(ctx, in.Body.claims(ctx, tree.NodeOnly, in.Body.From), func(ctx context.Context) (err error) {
				record, err = h.move(ctx, &in.Body)
				return err
			})
			return recordResponse(record, err)
		})
	huma.Register(h.api, h.describeWrite("copy", "/v1/copy", CopyRequest{}, "Copy a file or directory by path, also from the past.",
		"No bytes are stored again; permissions and times are as they were. One commit, or several when there are more than 4096 files and directories: if one fails, the partial copy is removed."),
		func(ctx context.Context, in *struct{ Body CopyRequest }) (*recordOutput, error) {
			record, err := h.copy(ctx, &in.Body)
			return recordResponse(record, err)
		})
}

// describeWrite returns the OpenAPI description of a write whose request body is a document.
func (h *Handler) describeWrite(id, path string, request any, summary, description string) huma.Operation {
	h.documents[path] = documentRoute{checkMayWrite, h.schema(request)}
	responses := h.responses(h.schema(Record{}), "200")
	delete(responses["200"].Content, typeDUST) // huma writes the answer, and knows only JSON
	return huma.Operation{
		OperationID: id, Method: http.MethodPost, Path: path, Summary: summary, Description: description,
		Tags: []string{"files"}, MaxBodyBytes: h.options.MaxDocument, Responses: responses,
		// admitDocument has read the body. A deadline that nobody clears would cancel a long write.
		BodyReadTimeout: -1,
	}
}

func recordResponse(record stardust.Record, err error) (*recordOutput, error) {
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
	err := checkMayWrite(ctx)
	var record stardust.Record
	var made bool
	var to destination
	if err == nil {
		to, err = h.findDestination(ctx, pathOf(r), r.Header.Get(seenHeader))
	}
	if err == nil {
		err = h.ifUnchanged(ctx, to.claims, func(ctx context.Context) (err error) {
			record, made, err = h.makeDirectories(ctx, to.path)
			return err
		})
	}
	if err != nil {
		writeProblem(w, r, err)
		return
	}
	status := http.StatusOK
	if made {
		status = http.StatusCreated
	}
	if r.Header.Get(seenHeader) != "" {
		relative, _ := grant.From(ctx).Relative(to.path)
		w.Header().Set("Stardust-Path", url.PathEscape(relative))
	}
	writeValue(w, r, status, record)
}

func (h *Handler) makeDirectories(ctx context.Context, path string) (record stardust.Record, made bool, err error) {
	record, made, err = nodes.MakeDirectories(h.currentTree(ctx), path)
	if made || err != nil {
		return record, made, err
	}
	err = history.CatchUp(ctx, h.db) // another machine may just have removed the directory
	if err != nil {
		return record, false, err
	}
	return nodes.MakeDirectories(h.currentTree(ctx), path)
}

func (h *Handler) move(ctx context.Context, in *MoveRequest) (record stardust.Record, err error) {
	if err := checkMayWrite(ctx); err != nil {
		return record, err
	}
	if strings.Trim(in.From, "/") == "" {
		return record, badRequest("from: the root cannot be moved")
	}
	now := h.currentTree(ctx)
	from := grant.From(ctx).Path(in.From)
	_, err = nodes.Resolve(now, from) // a missing source is reported as not found, and not as a conflict
	if err := cmp.Or(err, checkDestination(ctx, now, in.To)); err != nil {
		return record, err
	}
	to := strings.TrimRight(grant.From(ctx).Path(in.To), "/")
	return now.Rename(from, to, &stardust.RenameOptions{New: !in.Replace, ExpectedRevision: in.ExpectedRevision})
}

// checkDestination refuses a destination whose parent is not a directory, with a message that names the request's
// member.
func checkDestination(ctx context.Context, now stardust.Tree, path string) error {
	if strings.Trim(path, "/") == "" {
		return badRequest("to: the root cannot be the destination")
	}
	names := splitPath(grant.From(ctx).Path(path))
	parent, err := nodes.Resolve(now, strings.Join(names[:len(names)-1], "/"))
	if err == nil && parent.Kind != stardust.KindDirectory {
		err = badRequest("to: the parent is a file")
	}
	return err
}

// splitPath returns the names of a path.
func splitPath(path string) []string {
	return strings.FieldsFunc(path, func(c rune) bool { return c == '/' })
}

func (h *Handler) copy(ctx context.Context, in *CopyRequest) (record stardust.Record, err error) {
	if err := checkMayWrite(ctx); err != nil {
		return record, err
	}
	past, err := h.objectsAt(ctx, in.At)
	if err != nil {
		return record, err
	}
	g := grant.From(ctx)
	if g.Path(in.From) == "" {
		return record, badRequest("from: the root cannot be copied")
	}
	if err := checkDestination(ctx, h.currentTree(ctx), in.To); err != nil {
		return record, err
	}
	options := &history.CopyOptions{Merge: in.Replace, Exact: in.Exact, KeepAdded: g.Path(in.From) != g.Path(in.To), Guard: accountGuard{g}}
	report, err := history.Copy(ctx, h.db, stardust.Tree(past), g.Path(in.From), g.Path(in.To), options)
	return report.Top, err
}

func (h *Handler) copyInto(ctx context.Context, in *CopyIntoRequest) error {
	g, pairs := grant.From(ctx), make([]history.Pair, len(in.Paths))
	for i, from := range in.Paths {
		if trimSlashes(from) == "" {
			return badRequest("paths: the root cannot be copied")
		}
		pairs[i] = history.Pair{From: g.Path(from), To: g.Path(in.Into + "/" + path.Base(from))}
	}
	if in.FreeNames {
		if err := chooseFreeNames(h.currentTree(ctx), pairs, true); err != nil {
			return err
		}
	}
	return h.copyAll(ctx, in.At, pairs, new(history.CopyOptions))
}

func (h *Handler) restore(ctx context.Context, in *RestoreRequest) error {
	inDatabase := func(path string) string { return strings.Join(splitPath(grant.From(ctx).Path(path)), "/") }
	all, targets := make([]history.Pair, len(in.Paths)), make([]string, len(in.Paths))
	for i, one := range in.Paths {
		targets[i] = cmp.Or(in.To[one], one)
		all[i] = history.Pair{From: inDatabase(one), To: inDatabase(targets[i])}
	}
	slices.SortFunc(all, func(a, b history.Pair) int { return treepath.Compare(a.To, b.To) })
	var pairs []history.Pair
	for _, one := range all {
		if n := len(pairs); n == 0 || pairs[n-1].To != "" && !strings.HasPrefix(one.To+"/", pairs[n-1].To+"/") { // a path within the previous one is restored with it
			pairs = append(pairs, one)
		}
	}
	options := &history.CopyOptions{Merge: true, Parents: true, Exact: in.Exact, KeepAdded: in.KeepAdded, Revision: in.At}
	return h.ifUnchanged(ctx, in.claims(ctx, tree.Contents, targets...), func(ctx context.Context) error { return h.copyAll(ctx, in.At, pairs, options) })
}

func (h *Handler) copyAll(ctx context.Context, at int64, pairs []history.Pair, options *history.CopyOptions) error {
	source, err := h.snapshotAt(ctx, at)
	if err != nil {
		return err
	}
	options.Guard = accountGuard{grant.From(ctx)}
	_, err = history.CopyAll(ctx, h.db, source.Tree(), pairs, options)
	return err
}

func isNotFound(err error) bool { return errors.Is(err, stardust.StatusNotFound) }

// RemoveRequest says what to remove.
type RemoveRequest struct {
	Seen

	Paths     []string `json:"paths" minItems:"1" maxItems:"4096" doc:"The paths of files and directories."`
	Recursive bool     `json:"recursive,omitempty" doc:"Also remove the contents of directories."`
}

// MoveIntoRequest says what to move into which directory.
type MoveIntoRequest struct {
	Seen

	Paths     []string `json:"paths" minItems:"1" maxItems:"4096" doc:"The paths of files and directories, which keep their names."`
	Into      string   `json:"into" doc:"The path of a directory; empty for the root."`
	FreeNames bool     `json:"freeNames,omitempty" doc:"Add a number to a name that is taken, as in a (2).txt, instead of refusing."`
	IntoSeen  int64    `json:"intoSeen,omitempty" minimum:"0" doc:"The revision in which the directory was chosen. If it has been moved since, the request follows it."`
}

// CopyIntoRequest says what to copy into which directory.
type CopyIntoRequest struct {
	Seen

	Paths     []string `json:"paths" minItems:"1" maxItems:"4096" doc:"The paths of files and directories, whose copies have the same names."`
	At        int64    `json:"at,omitempty" minimum:"0" doc:"Copy them as they were at this revision; 0 means now."`
	Into      string   `json:"into" doc:"The path of a directory; empty for the root."`
	FreeNames bool     `json:"freeNames,omitempty" doc:"Add a number to a name that is taken, as in a (2).txt, instead of refusing. A copy beside its original is named as in a copy.txt."`
	IntoSeen  int64    `json:"intoSeen,omitempty" minimum:"0" doc:"The revision in which the directory was chosen. If it has been moved since, the request follows it."`
}

// RestoreRequest says what to bring back.
type RestoreRequest struct {
	Seen

	Paths     []string          `json:"paths" minItems:"1" maxItems:"4096" doc:"The paths of files and directories; an empty one is the root."`
	At        int64             `json:"at" minimum:"1" doc:"The revision whose state they get."`
	Exact     bool              `json:"exact,omitempty" doc:"Also remove the nodes and attributes that were added since."`
	KeepAdded bool              `json:"keepAdded,omitempty" doc:"With exact, leave the nodes that were added since, and remove only attributes."`
	To        map[string]string `json:"to,omitempty" doc:"For some of the paths, another path that is to get that state, such as the present path of a file that was moved."`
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

func newRemovalOutput(revisions []int64) *removalOutput {
	texts := make([]string, len(revisions))
	for i, revision := range revisions {
		texts[i] = revisionHeader(revision)
	}
	if len(texts) == 1 {
		return &removalOutput{Revision: texts[0]}
	}
	return &removalOutput{Revisions: strings.Join(texts, ",")}
}

// withNoContent declares that an operation answers without a body.
func (h *Handler) withNoContent(op huma.Operation) huma.Operation {
	op.DefaultStatus, op.Responses = http.StatusNoContent, h.responses(nil, "204")
	return op
}

func (h *Handler) addBulkRoutes() {
	huma.Register(h.api, h.withNoContent(h.describeWrite("remove", "/v1/remove", RemoveRequest{}, "Remove several files and directories.",
		"One commit removes all of them or none, unless a recursive removal is too large for that. Earlier versions stay readable.")),
		func(ctx context.Context, in *struct{ Body RemoveRequest }) (*removalOutput, error) {
			var out *removalOutput
			err := h.ifUnchanged(ctx, in.Body.claims(ctx, tree.Contents, in.Body.Paths...), func(ctx context.Context) (err error) {
				out, err = h.removeSeveral(ctx, &in.Body)
				return err
			})
			return out, problemOrNil(err)
		})
	huma.Register(h.api, h.withNoContent(h.describeWrite("move-into", "/v1/move-into", MoveIntoRequest{}, "Move several files and directories into a directory.",
		"One commit: all of them move or none. A name that is taken there is a conflict.")),
		func(ctx context.Context, in *struct{ Body MoveIntoRequest }) (*revisionOutput, error) {
			var out *revisionOutput
			claims := in.Body.claims(ctx, tree.Names, in.Body.Paths...)
			err := h.writeInto(ctx, claims, &in.Body.Into, in.Body.IntoSeen, func(ctx context.Context) (err error) {
				out, err = h.moveInto(ctx, &in.Body)
				return err
			})
			return out, problemOrNil(err)
		})
	huma.Register(h.api, h.withNoContent(h.describeWrite("copy-into", "/v1/copy-into", CopyIntoRequest{}, "Copy several files and directories into a directory.",
		"No bytes are stored again. A name that is taken there is a conflict, and then no copy remains.")),
		func(ctx context.Context, in *struct{ Body CopyIntoRequest }) (*struct{}, error) {
			var claims []tree.Claim
			if in.Body.At == 0 { // the past does not change
				claims = in.Body.claims(ctx, tree.Names, in.Body.Paths...)
			}
			return nil, problemOrNil(h.writeInto(ctx, claims, &in.Body.Into, in.Body.IntoSeen, func(ctx context.Context) error { return h.copyInto(ctx, &in.Body) }))
		})
	huma.Register(h.api, h.withNoContent(h.describeWrite("restore", "/v1/restore", RestoreRequest{}, "Give paths the state that they had at a revision.",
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
	revisions, err := h.currentTree(ctx).DeleteAll(paths, &stardust.DeleteOptions{Recursive: in.Recursive})
	e, failed := errors.AsType[*stardust.Error](err)
	if failed && e.Code == stardust.CodeNotEmpty {
		e.Message += ": set recursive to remove its contents"
	}
	return newRemovalOutput(revisions), err
}

func (h *Handler) moveInto(ctx context.Context, in *MoveIntoRequest) (*revisionOutput, error) {
	paths, err := changedPaths(ctx, in.Paths)
	if err != nil {
		return nil, err
	}
	// Move the deepest paths first, so that a node leaves its directory before that directory moves.
	slices.SortStableFunc(paths, func(a, b string) int { return strings.Count(b, "/") - strings.Count(a, "/") })
	pairs := make([]history.Pair, len(paths))
	for i, from := range paths {
		pairs[i] = history.Pair{From: from, To: grant.From(ctx).Path(in.Into) + "/" + path.Base(from)}
	}
	if in.FreeNames {
		if err := chooseFreeNames(h.currentTree(ctx), pairs, false); err != nil {
			return nil, err
		}
	}
	b := h.currentTree(ctx).NewBatch(&stardust.BatchOptions{Separable: true})
	defer func() { _ = b.Close() }() // this Close cannot fail
	for _, pair := range pairs {
		_ = b.Rename(pair.From, pair.To, &stardust.RenameOptions{New: true}) // the commit returns its error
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
	if err := checkMayWrite(ctx); err != nil {
		return nil, err
	}
	seen := make(map[string]bool)
	for _, one := range given {
		if trimSlashes(one) == "" {
			return nil, badRequest("paths: the root cannot be moved, removed or patched")
		}
		one = strings.Join(splitPath(grant.From(ctx).Path(one)), "/")
		if !seen[one] {
			paths = append(paths, one)
		}
		seen[one] = true
	}
	return paths, nil
}
