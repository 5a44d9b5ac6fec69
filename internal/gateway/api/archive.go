package api

import (
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
)

const (
	typeTar = "application/x-tar"
	typeZip = "application/zip"
)

// serveArchive streams everything beneath a directory as it is at one revision.
func (h *Handler) serveArchive(w http.ResponseWriter, r *http.Request, directory stardust.Record, format string, only []string) {
	snapshot, err := h.snapshot(r)
	if err != nil {
		writeProblem(w, r, err)
		return
	}
	tree := snapshot.Tree().WithContext(r.Context())
	header := w.Header()
	header.Set("Cache-Control", "no-cache")
	header.Set("Content-Disposition", contentDisposition("attachment", cmp.Or(directory.Name, "files")+"."+format))
	sent := &countingWriter{w: w}
	header.Set("Content-Type", typeZip)
	if format == "tar" {
		header.Set("Content-Type", typeTar)
	}
	members, err := archiveMembers(tree, directory, only)
	if err == nil {
		err = core.Tree(tree).Download(r.Context(), sent, members, format != "tar")
	}
	if err != nil && sent.err == nil {
		h.abortResponse(w, r, sent.n == 0, err)
	}
}

// countingWriter counts the bytes of a response that were sent, and keeps the error of a failed write.
type countingWriter struct {
	w   io.Writer
	n   int64
	err error
}

func (s *countingWriter) Write(p []byte) (int, error) {
	n, err := s.w.Write(p)
	s.n += int64(n)
	if err != nil {
		s.err = err
	}
	return n, err
}

// archiveMembers returns a directory, or only some paths there. They are all looked up before the answer begins,
// since an error can then only break it off.
func archiveMembers(tree stardust.Tree, directory stardust.Record, only []string) ([]core.ArchiveMember, error) {
	if len(only) == 0 {
		return []core.ArchiveMember{{Entity: directory.Entity}}, nil
	}
	members, seen := make([]core.ArchiveMember, 0, len(only)), make(map[int64]bool)
	for _, name := range only {
		node, err := lookUp(tree, directory, name)
		if err != nil {
			return nil, err
		}
		if !seen[node.Entity] {
			members, seen[node.Entity] = append(members, core.ArchiveMember{Entity: node.Entity, Path: trimSlashes(name)}), true
		}
	}
	return members, nil
}

// lookUp returns the node at a path beneath a directory.
func lookUp(tree stardust.Tree, node stardust.Record, path string) (_ stardust.Record, err error) {
	for name := range strings.SplitSeq(trimSlashes(path), "/") {
		if node, err = tree.Lookup(node.Entity, name); err != nil {
			break
		}
	}
	return node, err
}

// ArchiveForm selects what an archive has.
type ArchiveForm struct {
	Only string `json:"only" doc:"A JSON array of paths within the directory."`
}

func (h *Handler) addArchiveRoutes() {
	h.addRawRoute(huma.Operation{
		OperationID: "archive", Method: http.MethodPost, Path: "/v1/archive/{path}", Tags: []string{"files"},
		Summary:     "Read some of a directory as an archive.",
		Description: "It is file-read with format and only, for more paths than an address holds. The request is a form, so that a browser saves the answer as it comes.",
		Parameters: []*huma.Param{
			pathParam(), atParam(),
			queryParam("format", &huma.Schema{Type: "string", Enum: []any{"tar", "zip"}}, "The default is zip."),
		},
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{"application/x-www-form-urlencoded": {Schema: h.schema(ArchiveForm{})}}},
		Responses:   map[string]*huma.Response{"200": {Description: "The archive", Content: binaryContent(typeTar, typeZip)}, "default": h.problemResponse()},
	}, func(w http.ResponseWriter, r *http.Request) {
		if err := h.postArchive(w, r); err != nil {
			writeProblem(w, r, err)
		}
	})
}

func (h *Handler) postArchive(w http.ResponseWriter, r *http.Request) error {
	format := cmp.Or(r.URL.Query().Get("format"), "zip")
	if format != "tar" && format != "zip" {
		return badRequest("format: is neither tar nor zip")
	}
	_, directory, err := h.resolve(r)
	if err != nil {
		return err
	}
	if directory.Kind != stardust.KindDirectory {
		return badRequest("path: it is a file")
	}
	most := h.options.MaxDocument
	if r.ContentLength > most {
		return tooLargeError(most)
	} else if r.ContentLength >= 0 {
		most = r.ContentLength
	}
	if most > maxUnreservedDocument { // the paths stay in memory while the archive is sent
		release, err := h.documentBudget.reserve(r.Context(), most)
		if err != nil {
			return err
		}
		defer release()
	}
	only, err := pathsOfForm(http.MaxBytesReader(w, r.Body, most))
	if err == nil {
		h.serveArchive(w, r, directory, format, only)
	}
	return err
}

// maxArchivePaths bounds the paths of an ArchiveForm.
const maxArchivePaths = 1 << 20

// pathsOfForm reads the paths of an ArchiveForm.
func pathsOfForm(body io.Reader) (only []string, err error) {
	text, err := io.ReadAll(body)
	if err != nil {
		return nil, bodyError(err)
	}
	form, err := url.ParseQuery(string(text))
	list := []byte(form.Get("only"))
	if err != nil || len(form) != 1 || countValues(list) > maxArchivePaths+1 || json.Unmarshal(list, &only) != nil || len(only) == 0 {
		return nil, badRequest("only: give a form with this one field, a JSON array of at most 1048576 paths")
	}
	return only, nil
}
