package api

import (
	"context"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/query"
)

// valuesRequest has what a person has typed into the fields of a form.
type valuesRequest struct {
	Texts []string `json:"texts" minItems:"1" maxItems:"4096" doc:"Each is one value of an attribute, such as 31.12.2026 or 1.250,50."`
	Zone  string   `json:"zone,omitempty" doc:"The time zone of typed times, such as Europe/Berlin; the default is the server's."`
}

// typedValue is what one of those texts stands for.
type typedValue struct {
	JSON    string `json:"json,omitempty" doc:"The value to store, as JSON, so that a number keeps all its digits."`
	Problem string `json:"problem,omitempty" doc:"Why the text is refused. It continues a sentence that begins with the text."`
}

type valuesOutput struct {
	Body []typedValue `nullable:"false"`
}

func (h *Handler) addValueRoutes() {
	operation := h.describeWrite("values", "/v1/values", valuesRequest{}, "Read what a person has typed as the values of attributes.",
		"It changes nothing, but is for accounts that may write. docs/reference/attributes.md has the rules.")
	delete(operation.Responses, "200") // huma describes valuesOutput
	huma.Register(h.api, operation, func(_ context.Context, in *struct{ Body valuesRequest }) (*valuesOutput, error) {
		zone, err := zoneNamed(in.Body.Zone)
		if err != nil {
			return nil, problemOf(err)
		}
		values := make([]typedValue, len(in.Body.Texts))
		for i, text := range in.Body.Texts {
			values[i] = readTypedValue(text, zone)
		}
		return &valuesOutput{values}, nil
	})
}

func readTypedValue(text string, zone *time.Location) typedValue {
	value, err := query.ReadField(text, zone)
	if err != nil {
		return typedValue{Problem: err.Error()}
	}
	return typedValue{JSON: string(dust.AppendJSON(nil, value))}
}
