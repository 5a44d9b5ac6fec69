package history_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/db/core"
)

func TestPreviousIsTheStateBeforeTheLatestChange(t *testing.T) {
	db := empty(t)
	// night is a run of two commits into d, which is cut short if it fails.
	night := func(text string, fails error) int64 {
		t.Helper()
		err := (*core.DB)(db).Run(t.Context(), &core.RunOptions{Destinations: []string{"d"}}, func(ctx context.Context) error {
			for _, name := range []string{"d/a", "d/b"} {
				if _, err := db.Tree().WithContext(ctx).Put(name, strings.NewReader(text), &stardust.PutOptions{Parents: true}); err != nil {
					return err
				}
			}
			return fails
		})
		if !errors.Is(err, fails) {
			t.Fatal(err)
		}
		return play(t, db, "put elsewhere "+text)[0]
	}
	want := func(path string, revision int64) {
		t.Helper()
		got, _, err := history.Previous(t.Context(), db, path)
		if got != revision || errors.Is(err, stardust.StatusNotFound) != (revision == 0) {
			t.Errorf("%s: revision %d, %v; want %d", path, got, err, revision)
		}
	}
	first := night("one", nil)
	want("d", 0)
	want("d/a", 0)
	want("never", 0)
	second := night("two", nil)
	want("d", first)
	third := night("three", errors.New("killed"))
	want("d", second)
	night("four", nil)
	want("/d/", second)
	patched := play(t, db, "patch d/a {color red}", "rm d/a")[0]
	want("d/a", patched)
	play(t, db, "put d/a four")
	want("d/a", third)
}
