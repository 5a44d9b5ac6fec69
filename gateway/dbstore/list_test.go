package dbstore_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/dbstore"
	"github.com/stardustdb/stardust/gateway/s3"
)

// anonymous returns a handler that needs no signatures.
func anonymous(t testing.TB, db *stardust.DB) http.Handler {
	t.Helper()
	handler, err := dbstore.NewHandler(db, s3.Options{Anonymous: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := handler.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return handler
}

// Allocations stand in for time: every row that is read costs some.
func TestAPageCostsTheSameInALargerBucket(t *testing.T) {
	const small, large = 1500, 6000 // both above what the tree reads at a time
	db, files := openDB(t), fstest.MapFS{}
	for _, n := range []int{small, large} {
		for i := range n {
			files[fmt.Sprintf("%d/dir/%04d", n, i)] = &fstest.MapFile{}
		}
	}
	if _, err := db.Tree().Import(t.Context(), files, "/", nil); err != nil {
		t.Fatal(err)
	}
	handler := anonymous(t, db)
	for query, want := range map[string]string{
		"list-type=2":             "<KeyCount>10<",
		"list-type=2&delimiter=/": "<Prefix>dir/<",
		"list-type=2&delimiter=/&prefix=dir/&start-after=MIDDLE": "<KeyCount>10<",
		"list-type=2&prefix=MIDDLE":                              "<KeyCount>1<",
		"versions&key-marker=MIDDLE":                             "<IsTruncated>true<",
	} {
		cost := func(n int) float64 {
			target := fmt.Sprintf("http://localhost/%d?max-keys=10&%s", n, strings.ReplaceAll(query, "MIDDLE", fmt.Sprintf("dir/%04d", n/2)))
			return testing.AllocsPerRun(2, func() {
				w := httptest.NewRecorder()
				handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, target, nil))
				if !strings.Contains(w.Body.String(), want) {
					t.Fatalf("%s: %d %s", target, w.Code, w.Body)
				}
			})
		}
		if few, many := cost(small), cost(large); many > 1.5*few {
			t.Errorf("%s: %.0f allocations among %d keys, but %.0f among %d", query, few, small, many, large)
		}
	}
}

func TestACommonPrefixCostsTheSameHoweverManyKeysItHas(t *testing.T) {
	db := openDB(t)
	handler := anonymous(t, db)
	cost := func(bucket string, keys int) float64 {
		files := fstest.MapFS{}
		for i := range keys {
			files[fmt.Sprintf("%s/dir/%04d", bucket, i)] = &fstest.MapFile{}
		}
		if _, err := db.Tree().Import(t.Context(), files, "/", nil); err != nil {
			t.Fatal(err)
		}
		return testing.AllocsPerRun(2, func() {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost/"+bucket+"?delimiter=/", nil))
			if !strings.Contains(w.Body.String(), "<Prefix>dir/<") {
				t.Fatalf("%d %s", w.Code, w.Body)
			}
		})
	}
	if few, many := cost("few", 40), cost("many", 600); many > 1.2*few {
		t.Errorf("%.0f allocations for 40 keys, but %.0f for 600", few, many)
	}
}
