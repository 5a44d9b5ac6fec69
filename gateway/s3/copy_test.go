package s3_test

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/objectstore"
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

// overtaken is a Store in which, once armed, another client's write comes just before the next one.
type overtaken struct {
	objectstore.Store
	armed atomic.Bool
}

func (o *overtaken) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if o.armed.Swap(false) {
		_, err := o.Store.Put(ctx, path, objectstore.Bytes([]byte("new")), nil)
		if err != nil {
			return nil, err
		}
	}
	return o.Store.Put(ctx, path, body, options)
}

func TestACopyOntoItselfUndoesNoWrite(t *testing.T) {
	const key = "/" + testBucket + "/key"
	store := &overtaken{Store: memory.New(nil)}
	e := start(t, store, s3.Options{Anonymous: true})
	for condition, want := range map[string]int{"X-Amz-Copy-Source-If-Match": 412, "If-Match": 412, "X-No-Condition": 200} {
		old := do(t, plain(t, e, "PUT", key, strings.NewReader("old"))).header.Get("ETag")
		store.armed.Store(true)
		copied := do(t, plain(t, e, "PUT", key, nil, "X-Amz-Copy-Source", key, condition, old,
			"X-Amz-Metadata-Directive", "REPLACE", "X-Amz-Tagging-Directive", "REPLACE", "X-Amz-Meta-Color", "red"))
		got := do(t, plain(t, e, "GET", key, nil))
		colored := got.header.Get("X-Amz-Meta-Color") == "red"
		if copied.status != want || string(got.body) != "new" || colored != (want == 200) {
			t.Errorf("%s: status %d, content %q, with the copy's metadata: %v", condition, copied.status, got.body, colored)
		}
	}
}
