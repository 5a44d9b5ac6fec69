package api

import (
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"net/url"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
)

// ArchiveForm selects what an archive has.
type ArchiveForm struct {
	Only string `json:"only" doc:"A JSON array of paths within the directory."`
}

func (h *Handler) addArchives() {
	h.describe(huma.Operation{
		OperationID: "archive", Method: http.MethodPost, Path: "/v1/archive/{path}", Tags: []string{"files"},
		Summary:     "Read some of a directory as an archive.",
		Description: "It is file-read with format and only, for more paths than an address holds. The request is a form, so that a browser saves the answer as it comes.",
		Parameters: []*huma.Param{
			pathParam(), atParam(),
			queryParam("format", &huma.Schema{Type: "string", Enum: []any{"tar", "zip"}}, "The default is zip."),
		},
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{"application/x-www-form-urlencoded": {Schema: h.schema(ArchiveForm{})}}},
		Responses:   map[string]*huma.Response{"200": {Description: "The archive", Content: binary(typeTar, typeZip)}, "default": h.problem()},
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
		return tooLarge(most)
	} else if r.ContentLength >= 0 {
		most = r.ContentLength
	}
	if most > freeDocument { // the paths stay in memory while the archive is sent
		release, err := h.documentBytes.reserve(r.Context(), most)
		if err != nil {
			return err
		}
		defer release()
	}
	only, err := pathsOfForm(http.MaxBytesReader(w, r.Body, most))
	if err == nil {
		h.archive(w, r, directory, format, only)
	}
	return err
}

// maxOnly bounds the paths of an ArchiveForm.
const maxOnly = 1 << 20

// pathsOfForm reads the paths of an ArchiveForm.
func pathsOfForm(body io.Reader) (only []string, err error) {
	text, err := io.ReadAll(body)
	if err != nil {
		return nil, bodyError(err)
	}
	form, err := url.ParseQuery(string(text))
	list := []byte(form.Get("only"))
	if err != nil || len(form) != 1 || countValues(list) > maxOnly+1 || json.Unmarshal(list, &only) != nil || len(only) == 0 {
		return nil, badRequest("only: give a form with this one field, a JSON array of at most 1048576 paths")
	}
	return only, nil
}
