package api

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
)

func TestEveryRouteIsInTheDocument(t *testing.T) {
	h := New(nil, &Options{Uploads: t.TempDir(), Site: &Site{LogOut: http.NotFound}})
	text, err := h.OpenAPI()
	if err != nil {
		t.Fatal(err)
	}
	var document struct{ Paths map[string]map[string]any }
	if err := json.Unmarshal(text, &document); err != nil || len(h.mux.patterns) == 0 {
		t.Fatal(h.mux.patterns, err)
	}
	for _, pattern := range h.mux.patterns {
		method, path, _ := strings.Cut(strings.Replace(pattern, "...}", "}", 1), " ")
		if document.Paths[path][strings.ToLower(method)] == nil {
			t.Errorf("%s is not in the document", pattern)
		}
	}
}
