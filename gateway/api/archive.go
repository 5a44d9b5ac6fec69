package api

import (
	"archive/tar"
	"archive/zip"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
)

const (
	typeTar = "application/x-tar"
	typeZip = "application/zip"

	// groupEntries is the most entries of an archive whose content is fetched from a bucket together.
	groupEntries = 2048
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
	var archive archiveWriter
	if format == "tar" {
		header.Set("Content-Type", typeTar)
		archive = &tarWriter{tar.NewWriter(sent)}
	} else {
		header.Set("Content-Type", typeZip)
		archive = &zipWriter{zip.NewWriter(sent)}
	}
	err = h.writeArchive(r.Context(), tree, directory, only, archive)
	if err == nil {
		err = archive.Close()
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

// archiveWriter writes an archive in one format, tar or zip.
type archiveWriter interface {
	// add begins an entry, and returns where a regular file's content goes.
	add(e *archiveEntry) (io.Writer, error)
	Close() error
}

// archiveEntry is a file, directory or symbolic link in an archive.
type archiveEntry struct {
	path     string // a directory's path ends in a slash
	mode     fs.FileMode
	modified time.Time
	size     int64  // only for a regular file
	target   string // only for a symbolic link
}

// writeArchive writes everything beneath a directory, or only some paths there.
func (h *Handler) writeArchive(ctx context.Context, tree stardust.Tree, directory stardust.Record, only []string, archive archiveWriter) error {
	if len(only) == 0 {
		return h.writeTrees(ctx, tree, []int64{directory.Entity}, []string{""}, archive)
	}
	// All paths are looked up first: once the answer has begun, an error can only break it off.
	names, entities, seen := make([]string, 0, len(only)), make([]int64, 0, len(only)), make(map[int64]bool)
	for _, name := range only {
		node, err := lookUp(tree, directory, name)
		if err != nil {
			return err
		}
		if !seen[node.Entity] {
			names, entities, seen[node.Entity] = append(names, trimSlashes(name)), append(entities, node.Entity), true
		}
	}
	return h.writeTrees(ctx, tree, entities, names, archive)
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

// writeTrees adds nodes and their descendants to an archive, each under a name. For an empty name it adds only the
// descendants.
func (h *Handler) writeTrees(ctx context.Context, tree stardust.Tree, entities []int64, names []string, archive archiveWriter) error {
	var group []stardust.Entry
	for i, name := range names {
		for entry, err := range tree.Walk(entities[i]) {
			if err == nil && len(group) == groupEntries {
				err = h.writeArchiveGroup(ctx, tree, group, archive)
				group = group[:0]
			}
			if err != nil {
				return err
			}
			entry.Path = path.Join(name, entry.Path)
			if entry.Path != "" {
				group = append(group, entry)
			}
		}
	}
	return h.writeArchiveGroup(ctx, tree, group, archive)
}

func (h *Handler) writeArchiveGroup(ctx context.Context, tree stardust.Tree, group []stardust.Entry, archive archiveWriter) error {
	contents := make([]stardust.Digest, len(group))
	for i, entry := range group {
		contents[i] = entry.Record.Digest
	}
	fetched := 0
	for i, entry := range group {
		if i == fetched {
			fetched += tree.Prefetch(contents[i:])
		}
		if err := h.writeArchiveEntry(ctx, tree, entry, archive); err != nil {
			return err
		}
	}
	return nil
}

// writeArchiveEntry writes one node with its permissions and time.
func (h *Handler) writeArchiveEntry(ctx context.Context, tree stardust.Tree, entry stardust.Entry, archive archiveWriter) error {
	kept, err := tree.FileAttributes(entry.Record.Entity)
	if err == nil {
		kept.ModTime, err = h.times.Modified(h.db, &kept, entry.Record.Revision)
	}
	if err != nil {
		return err
	}
	e := &archiveEntry{path: entry.Path, mode: 0o644, modified: kept.ModTime, size: entry.Record.Size}
	if entry.Record.Kind == stardust.KindDirectory {
		e.path, e.mode = e.path+"/", fs.ModeDir|0o755
	}
	if kept.HasMode {
		e.mode = e.mode.Type() | kept.Mode.Perm()
	}
	if e.mode.IsDir() {
		_, err := archive.add(e)
		return err
	}
	content, err := tree.Waiting().Open(entry.Record.Digest)
	if err != nil {
		return err
	}
	defer func() { _ = content.Close() }() // this Close cannot fail
	if kept.Symlink && e.size <= attributes.MaxTarget {
		target, err := io.ReadAll(content)
		if err != nil {
			return err
		}
		e.mode, e.size, e.target = fs.ModeSymlink|0o777, 0, string(target)
	}
	to, err := archive.add(e)
	if err == nil {
		_, err = content.WriteTo(to)
	}
	return err
}

type tarWriter struct{ *tar.Writer }

func (t *tarWriter) add(e *archiveEntry) (io.Writer, error) {
	header := tar.Header{Name: e.path, Mode: int64(e.mode.Perm()), ModTime: e.modified, Size: e.size, Format: tar.FormatPAX}
	if e.target != "" {
		header.Typeflag, header.Linkname = tar.TypeSymlink, e.target
	}
	return t.Writer, t.WriteHeader(&header) // package tar recognizes a directory by its trailing slash
}

type zipWriter struct{ *zip.Writer }

func (z *zipWriter) add(e *archiveEntry) (io.Writer, error) {
	header := zip.FileHeader{Name: e.path, Modified: e.modified, Method: zip.Store}
	header.SetMode(e.mode)
	w, err := z.CreateHeader(&header)
	if err == nil {
		_, err = io.WriteString(w, e.target)
	}
	return w, err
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
