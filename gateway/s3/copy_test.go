package s3_test

import (
	"net/http"
	"testing"

	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func TestACopyHasOnlyTheRedirectThatItsRequestNames(t *testing.T) {
	const redirect, from, to = "X-Amz-Website-Redirect-Location", "/" + testBucket + "/from", "/" + testBucket + "/to"
	e := start(t, memory.New(nil), s3.Options{Anonymous: true})
	do(t, plain(t, e, "PUT", from, nil, redirect, "/old", "X-Amz-Meta-Color", "red"))
	for _, tags := range []string{"COPY", "REPLACE"} { // copied by the store, and by the endpoint
		for _, want := range []string{"", "/new"} {
			if a := do(t, plain(t, e, "PUT", to, nil, "X-Amz-Copy-Source", from, "X-Amz-Tagging-Directive", tags, redirect, want)); a.status != http.StatusOK {
				t.Fatalf("%d %s", a.status, a.body)
			}
			if got := do(t, plain(t, e, "HEAD", to, nil)).header; got.Get(redirect) != want || got.Get("X-Amz-Meta-Color") != "red" {
				t.Errorf("tags %s, redirect %q: %v", tags, want, got)
			}
		}
	}
	if got := do(t, plain(t, e, "HEAD", from, nil)).header.Get(redirect); got != "/old" {
		t.Errorf("the source redirects to %q", got)
	}
}
