package api

import (
	"io"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/tus/tusd/v2/pkg/handler"
	"github.com/tus/tusd/v2/pkg/memorylocker"
	"golang.org/x/exp/slog" // which tusd asks for

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/grant"
	"github.com/stardustdb/stardust/gateway/internal/staging"
)

// uploadsPath is where uploads that take several requests are begun.
const uploadsPath = "/v1/uploads"

// tusGrace is how long the protocol's handler keeps running after its client has gone.
// Received bytes are kept regardless, since storing them does not depend on the client.
const tusGrace = 100 * time.Millisecond

// Unfinished is an upload that waits for more bytes.
type Unfinished struct {
	ID       string            `json:"id" doc:"Its address is /v1/uploads/ID."`
	Path     string            `json:"path" doc:"The path of the file to be written."`
	Size     int64             `json:"size" doc:"The total size in bytes."`
	Offset   int64             `json:"offset" doc:"How many bytes are safe."`
	Metadata map[string]string `json:"metadata,omitempty" doc:"The Upload-Metadata that the client sent."`
	Active   bool              `json:"active" doc:"Bytes are arriving now."`
	Expires  time.Time         `json:"expires" doc:"When it ends unless more bytes come."`
}

// addUploads adds the routes for resumable uploads, if a directory is configured.
func (h *Handler) addUploads() {
	if h.options.Uploads == "" {
		return
	}
	options := &staging.Options{Keep: h.options.KeepUploads, Logger: h.options.Logger}
	if h.db != nil { // a handler without one still describes its routes
		options.Cipher = h.db.Sealing().TempFileCipher()
	}
	area, err := staging.Open(h.options.Uploads, options)
	if err == nil {
		err = h.addResumable(area)
	}
	if err != nil {
		h.options.Logger.Error("resumable uploads unavailable", "directory", h.options.Uploads, "error", err)
		return
	}
	h.area = area
}

// addResumable speaks the tus protocol 1.0.
func (h *Handler) addResumable(area *staging.Area) error {
	store := &tusStore{h: h, area: area}
	composer := handler.NewStoreComposer()
	composer.UseCore(store)
	composer.UseTerminater(store)
	composer.UseLocker(memorylocker.New())
	maxSize := h.options.MaxUpload
	if maxSize <= 0 {
		maxSize = math.MaxInt64 / 2 // so that adding to an offset cannot overflow
	}
	protocol, err := handler.NewUnroutedHandler(handler.Config{
		StoreComposer: composer, BasePath: uploadsPath + "/", MaxSize: maxSize,
		DisableDownload: true, DisableConcatenation: true, Cors: &handler.CorsConfig{Disable: true},
		GracefulRequestCompletionTimeout: tusGrace,
		Logger:                           slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{Level: slog.Level(math.MaxInt32)})),
		PreUploadCreateCallback:          store.accept,
		PreFinishResponseCallback:        store.tell,
	})
	if err != nil {
		return err
	}
	tus := func(serve http.HandlerFunc) http.HandlerFunc {
		inner := protocol.Middleware(serve)
		one := http.StripPrefix(uploadsPath+"/", inner)
		return func(w http.ResponseWriter, r *http.Request) {
			// Before the protocol's handler takes the upload's lock, which interrupts its holder.
			if u, err := area.Get(r.PathValue("id")); err == nil && !owns(grant.From(r.Context()), &u) {
				writeProblem(w, r, newProblem(stardust.StatusNotFound, "", staging.ErrNotFound.Error(), http.StatusNotFound))
				return
			}
			r = withWritten(r)
			answer := &tusAnswer{ResponseWriter: w, r: r, area: area}
			defer answer.end()
			if r.PathValue("id") != "" {
				one.ServeHTTP(answer, r) // the protocol's handler takes the whole path for the id
				return
			}
			inner.ServeHTTP(answer, r)
		}
	}
	h.describeResumable(tus(protocol.PostFile), tus(protocol.HeadFile), tus(protocol.PatchFile), tus(protocol.DelFile))
	h.describe(huma.Operation{
		OperationID: "uploads-options", Method: http.MethodOptions, Path: uploadsPath, Tags: []string{"uploads"},
		Summary:   "Say which version and extensions of the tus protocol are spoken.",
		Responses: h.headerResponses("200", "Tus-Version", "Tus-Extension", "Tus-Max-Size"),
	}, tus(func(http.ResponseWriter, *http.Request) {}))
	h.describe(huma.Operation{
		OperationID: "uploads-list", Method: http.MethodGet, Path: uploadsPath, Tags: []string{"uploads"},
		Summary:   "List uploads that wait for more bytes.",
		Responses: h.responses(h.schema([]Unfinished{}), "200"),
	}, func(w http.ResponseWriter, r *http.Request) {
		if err := mayWrite(r.Context()); err != nil {
			writeProblem(w, r, err)
			return
		}
		writeValue(w, r, http.StatusOK, store.list(grant.From(r.Context())))
	})
	return nil
}

func (h *Handler) describeResumable(create, offset, add, cancel http.HandlerFunc) {
	id := &huma.Param{Name: "id", In: "path", Required: true, Schema: &huma.Schema{Type: "string"}}
	version := &huma.Param{Name: "Tus-Resumable", In: "header", Required: true, Schema: &huma.Schema{Type: "string", Enum: []any{tusVersion}}}
	require := func(p *huma.Param) *huma.Param { p.Required = true; return p }
	chunk := &huma.RequestBody{Content: map[string]*huma.MediaType{tusType: {Schema: &huma.Schema{Type: "string", Format: "binary"}}}}
	h.describe(huma.Operation{
		OperationID: "upload-create", Method: http.MethodPost, Path: uploadsPath, Tags: []string{"uploads"},
		Summary: "Begin an upload that can be resumed, by the tus protocol 1.0.",
		Description: "Upload-Length is the file's size, and Upload-Metadata has its path in the tree: \"path BASE64\", or filename instead; stardust-modified and stardust-attributes are as in file-write. If-Match, If-None-Match " +
			"and Content-Digest hold when the upload ends, and mean what they do in file-write. The answer's Location is the upload. Its bytes wait beside the database; " +
			"when the last has come the file is written in one commit, and until then that byte does not count.",
		Parameters: []*huma.Param{
			version, require(headerParam("Upload-Length")), require(headerParam("Upload-Metadata")),
			headerParam("If-Match"), headerParam("If-None-Match"), headerParam("Content-Digest"),
		},
		RequestBody: chunk,
		Responses:   h.headerResponses("201", "Location"),
	}, create)
	h.describe(huma.Operation{
		OperationID: "upload-offset", Method: http.MethodHead, Path: uploadsPath + "/{id}", Tags: []string{"uploads"},
		Summary:    "Get the offset at which to resume an upload, in the Upload-Offset header.",
		Parameters: []*huma.Param{version, id},
		Responses:  h.headerResponses("200", "Upload-Offset", "Upload-Length"),
	}, offset)
	h.describe(huma.Operation{
		OperationID: "upload-append", Method: http.MethodPatch, Path: uploadsPath + "/{id}", Tags: []string{"uploads"},
		Summary:     "Add bytes to an upload.",
		Description: "Bytes that arrive count even when the connection breaks. With the last, the file is written, and the answer has its ETag and Stardust-Revision.",
		Parameters:  []*huma.Param{version, id, require(headerParam("Upload-Offset"))},
		RequestBody: chunk,
		Responses:   h.headerResponses("204", "Upload-Offset"),
	}, add)
	h.describe(huma.Operation{
		OperationID: "upload-cancel", Method: http.MethodDelete, Path: uploadsPath + "/{id}", Tags: []string{"uploads"},
		Summary:    "End an upload and forget its bytes.",
		Parameters: []*huma.Param{version, id},
		Responses:  h.responses(nil, "204"),
	}, cancel)
}

// list returns the caller's unfinished uploads.
func (s *tusStore) list(g *grant.Grant) []Unfinished {
	list := []Unfinished{}
	for _, u := range s.area.List() {
		if !owns(g, &u) {
			continue
		}
		list = append(list, Unfinished{
			ID: u.ID, Path: trim(u.Path[len(g.Path("")):]), Size: u.Size, Offset: safe(&u), Metadata: u.Metadata,
			Active: u.Active, Expires: s.area.Expires(&u).UTC(),
		})
	}
	return list
}

// owns reports whether the caller has this upload.
func owns(g *grant.Grant, u *staging.Upload) bool {
	return g.Write && g.At == 0 && u.Owner == g.Name+g.Account && u.Root == trim(g.Root)
}

// safe is the offset reported to a client. The last byte counts only once the file
// is stored: a client that has sent everything and lost the answer sends it again,
// and learns what became of the file.
func safe(u *staging.Upload) int64 {
	if !u.Done && u.Offset == u.Size && u.Size > 0 {
		return u.Size - 1
	}
	return u.Offset
}

func tusHeader(name, value string) handler.HTTPResponse {
	return handler.HTTPResponse{Header: handler.HTTPHeader{name: value}}
}

func revisionHeader(revision int64) string { return strconv.FormatInt(revision, 10) }
