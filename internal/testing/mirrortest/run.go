// Package mirrortest checks that a mirror works over a store's driver.
package mirrortest

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/registry"
)

// Run fetches, writes, reads and scans through a mirror of the empty store at url.
func Run(t *testing.T, opener registry.Opener, url string) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, content := t.Context(), noise.Bytes(1, 200<<10) // several checksummed blocks
	read := func(store objectstore.Store, path objectstore.Path) {
		t.Helper()
		if got, _, err := objectstore.ReadAll(ctx, store, path); err != nil || !bytes.Equal(got, content) {
			t.Errorf("%s in %s differs: %d bytes, %v", path, store, len(got), err)
		}
	}
	var stores registry.Registry
	scheme, _, _ := strings.Cut(url, ":")
	stores.Register(scheme, opener)
	upstream, closer, err := stores.Open(ctx, url, nil)
	check(err)
	defer func() { check(closer.Close()) }()
	m, err := mirror.Open(ctx, t.TempDir(), upstream, &mirror.KeepAll{WithoutWarming: true}, &mirror.Options{WithoutRemoteScan: true})
	check(err)
	defer func() { check(m.Close()) }()

	for _, path := range []objectstore.Path{"a/fetched", "a/deleted"} {
		_, err := upstream.Put(ctx, path, objectstore.Bytes(content), nil)
		check(err)
		check(m.Handle().Fetch(path).Wait(ctx))
	}
	_, err = m.Put(ctx, "a/written", objectstore.Bytes(content), nil)
	check(err)
	read(upstream, "a/written")
	read(m, "a/written")
	read(m, "a/fetched")
	if hits := m.Handle().Stats().Hits; hits != 2 {
		t.Errorf("%d of 2 confirmed reads were local", hits)
	}
	content = []byte("another client's version")
	_, err = upstream.Put(ctx, "a/fetched", objectstore.Bytes(content), nil)
	check(err)
	read(m, "a/fetched")
	check(upstream.Delete(ctx, "a/deleted"))

	_, err = m.Scan(ctx)
	check(err)
	for path, want := range map[objectstore.Path]bool{"a/fetched": true, "a/written": true, "a/deleted": false} {
		if got := m.Handle().Contains(path); got != want {
			t.Errorf("after a scan, %s is local: %t, want %t", path, got, want)
		}
	}
}
