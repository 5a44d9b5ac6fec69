package api_test

import (
	"fmt"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/api"
)

func TestAllPagesOfAListingShowOneRevision(t *testing.T) {
	const names = 1001
	db := openDB(t)
	_, err := db.Tree().Transact(func(b *stardust.Batch) (err error) {
		for i := range names {
			err = b.Mkdir(fmt.Sprint("/d/", i), &stardust.MkdirOptions{Parents: true})
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	c, err := newClient(serve(t, api.New(db, nil), nil), nil)
	if err != nil {
		t.Fatal(err)
	}
	listed := 0
	for child, err := range c.List(t.Context(), "d", 0) {
		if err == nil && listed == 0 {
			_, err = db.Tree().Rename("/d/"+child.Name, "/d/last", nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		listed++
	}
	if listed != names {
		t.Errorf("%d names, want %d", listed, names)
	}
}
