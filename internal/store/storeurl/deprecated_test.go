package storeurl_test

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/store/storeurl"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/s3"
)

func TestTheDefaultSchemesTakeTheirOptions(t *testing.T) {
	quiet(t)
	if got := storeurl.Default().Schemes(); !slices.Equal(got, []string{"file", "memory", "s3"}) {
		t.Errorf("schemes %q", got)
	}
	options := &storeurl.Options{
		S3:     s3.Options{Endpoint: "http://127.0.0.1:1"},
		File:   file.Options{MustExist: true},
		Memory: memory.Options{Now: func() time.Time { return time.Unix(7, 0) }},
	}
	open := func(url string) objectstore.Store {
		store, closer, err := storeurl.Open(t.Context(), url, options)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { closer.Close() })
		return store
	}
	if got := open("s3://b/p").String(); got != "s3://b/p?endpoint=http://127.0.0.1:1" {
		t.Errorf("opened %s", got)
	}

	missing := filepath.Join(t.TempDir(), "missing")
	if _, _, err := storeurl.Open(t.Context(), "file:"+missing, options); !errors.Is(err, objectstore.ErrNotFound) {
		t.Errorf("a directory that must exist: %v", err)
	}
	open("file:" + missing + "?create=true")

	store := open("memory:")
	if _, err := store.Put(t.Context(), "a", objectstore.Bytes(nil), nil); err != nil {
		t.Fatal(err)
	}
	if meta, err := objectstore.Head(t.Context(), store, "a"); err != nil || meta.LastModified.Unix() != 7 {
		t.Errorf("%+v, %v", meta, err)
	}
}
