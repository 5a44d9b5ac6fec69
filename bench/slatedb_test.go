package main

import (
	"net/http"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
)

// The sidecar decides by this header whether it computes the SHA-256 of an upload.
func TestAnUpstreamGivesTheNameThatItWasGiven(t *testing.T) {
	b := &bench{ctx: t.Context()}
	for given, want := range map[string]string{"MinIO": "MinIO", "": "Stardust"} {
		upstream, err := b.openUpstreamNamed(given)
		kit.Must(t, err)
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, upstream.url+"/"+slowBucket, nil)
		kit.Must(t, err)
		response, err := http.DefaultClient.Do(request)
		kit.Must(t, err)
		kit.Must(t, response.Body.Close())
		upstream.close()
		if response.Header.Get("Server") != want {
			t.Errorf("the name %q is shown as %q", given, response.Header.Get("Server"))
		}
	}
}
