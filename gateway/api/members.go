package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/parse"
)

// maxSmallDocument bounds a login or the request for a link, in bytes.
const maxSmallDocument = 16 << 10

// decodeText returns a document in UTF-8, however an editor or a shell saved it.
func decodeText(data []byte) ([]byte, error) {
	text, err := parse.Text(data)
	if err != nil {
		return nil, badRequest("the document " + err.Error())
	}
	return text, nil
}

// checkMembers refuses a text unless it is one JSON object with the members of a schema,
// each at most once and spelled exactly. encoding/json alone takes "Path" for "path", the
// last of two, and null for nothing.
func (h *Handler) checkMembers(text []byte, schema *huma.Schema) error {
	document, err := stardust.Parse(text, stardust.JSON)
	if err != nil {
		return err
	}
	defer document.Close()
	object, err := document.Root()
	if err != nil {
		return err
	}
	schema = h.Document().Components.Schemas.SchemaFromRef(schema.Ref)
	refuse := func(format string, name string) error {
		known := strings.Join(slices.Sorted(maps.Keys(schema.Properties)), ", ")
		return newProblem(stardust.StatusInvalidArgument, "", fmt.Sprintf(format+"; the members are %s", name, known), http.StatusUnprocessableEntity)
	}
	for name := range object.Members() {
		if schema.Properties[name] == nil {
			return refuse("%.80q: unknown member", name)
		}
	}
	for _, name := range schema.Required {
		if value, ok := object.Member(name); !ok || value.Kind() == stardust.ValueNull {
			return refuse("%q: is missing", name)
		}
	}
	return nil
}

// readSmall reads a request's JSON into the struct that v points to. It takes any content
// type, since curl -d calls everything a form.
func (h *Handler) readSmall(w http.ResponseWriter, r *http.Request, schema *huma.Schema, v any) error {
	text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxSmallDocument))
	if err != nil {
		return bodyError(err)
	}
	if text, err = decodeText(text); err != nil {
		return err
	}
	if err := h.checkMembers(text, schema); err != nil {
		return err
	}
	err = json.Unmarshal(text, v)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return badRequest(fmt.Sprintf("%s: %.80s is not of the type %s", wrong.Field, wrong.Value, wrong.Type))
	}
	return err
}

// jsonBody describes a request's body.
func jsonBody(schema *huma.Schema) *huma.RequestBody {
	return &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{typeJSON: {Schema: schema}}}
}
