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
	"github.com/stardustdb/stardust/internal/base/parse"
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
// each at most once. Their case does not matter, since Go's untagged structs send "Path" for
// "path". encoding/json alone takes the last of two, and null for nothing.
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
	known := slices.Sorted(maps.Keys(schema.Properties))
	refuse := func(format string, name string) error {
		message := fmt.Sprintf(format+"; the members are %s", name, strings.Join(known, ", "))
		return newProblem(stardust.StatusInvalidArgument, "", message, http.StatusUnprocessableEntity)
	}
	given := make(map[string]stardust.Value)
	for name, value := range object.Members() {
		i := slices.IndexFunc(known, func(member string) bool { return strings.EqualFold(member, name) })
		if i < 0 {
			return refuse("%.80q: unknown member", name)
		}
		if _, repeated := given[known[i]]; repeated {
			return refuse("%q: is given more than once", known[i])
		}
		given[known[i]] = value
	}
	for _, name := range schema.Required {
		if value, ok := given[name]; !ok || value.Kind() == stardust.ValueNull {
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
