package bucketdb

import (
	"errors"
	"os"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func TestEachEndpointHasItsOwnCache(t *testing.T) {
	need.SlowUnderWine(t)
	near, far := newCachedBucket(t, "near"), newCachedBucket(t, "far")
	far.cache = &Cache{Dir: near.cache.Dir, URL: near.cache.URL, Endpoint: "endpoint=http://far"}
	near.cache.Endpoint = "endpoint=http://near"
	must(t, os.Remove(near.cache.ownerPath())) // as an earlier release leaves it
	for i, b := range []*cachedBucket{far, near, far, near} {
		r := b.open(false)
		must(t, r.Close())
		must(t, b.warnings...)
		if r.Cloned != (i == 0) {
			t.Errorf("use %d: the replica was made anew: %v", i, r.Cloned)
		}
	}
}

func TestEncryptionIsRememberedByEndpoint(t *testing.T) {
	dir, plain := t.TempDir(), memory.New(nil)
	near, far := &Cache{Dir: dir, URL: "s3://b/db"}, &Cache{Dir: dir, URL: "s3://b/db", Endpoint: "endpoint=http://far"}
	must(t, addLine(near.markPath())) // as an earlier release leaves it
	if !errors.Is(near.Observe(plain), ErrWasEncrypted) || !errors.Is(far.Observe(plain), ErrWasEncrypted) {
		t.Error("a mark without an endpoint does not hold for all")
	}
	must(t, far.Observe(mustEncrypt(t, memory.New(nil), newIdentity(t))))
	must(t, near.Observe(plain), near.AllowPlain())
	if !errors.Is(far.Observe(plain), ErrWasEncrypted) {
		t.Error("the other endpoint's mark is gone")
	}
}
