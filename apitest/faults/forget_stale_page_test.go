package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// After each session, every page of the tables is zeroed, and set back to each of its earlier states.
// A forget must then be refused, or take nothing that it leaves in the sound file.
func TestNoStaleOrZeroedPageMakesAForgetTakeMore(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	u, ctx := newUser(t, nil), t.Context()
	tagLatest := func(name string) {
		latest, err := u.Snapshot()
		u.must(nil, err)
		u.must(nil, u.SetTag(ctx, name, latest.Revision()))
	}
	dump := func(text string) {
		u.must(nil, u.DB.Run(ctx, &stardust.RunOptions{Stepwise: true}, func(ctx context.Context) error {
			_, err := u.Tree().WithContext(ctx).Put("dump", strings.NewReader(text), nil)
			return err
		}))
	}
	churn := func(session int) {
		for i := range 3 {
			u.put(fmt.Sprintf("%900d", i), noise.Bytes(uint64(10*session+i), 100)) // long names split pages
		}
	}
	var images [][]byte
	for session, act := range []func(){
		func() { u.put("big", twoChunks(1)) },
		func() {
			u.put("big", append(twoChunks(1), "one more line"...))
			tagLatest("kept")
			dump("first")
			dump("second")
		},
		func() {
			u.must(u.Forget(ctx, &stardust.ForgetOptions{KeepLast: 8}))
			tagLatest("kept")
			u.must(nil, u.SetRetention(ctx, &stardust.ForgetOptions{In: "/dump", KeepLast: 5}))
		},
		func() {
			dump("third")
			u.put("again", noise.Bytes(20, 100))
			u.must(u.Forget(ctx, &stardust.ForgetOptions{KeepLast: 1}))
			u.must(nil, u.RemoveTag(ctx, "kept"))
		},
	} {
		act()
		churn(session)
		images = append(images, u.atRest())
		if session > 0 {
			sweepPages(u, images, 1)
		}
		u.open(nil)
	}
	sweepPages(u, images, 6) // this reaches back to where forgotten revisions would count
}

// sweepPages damages the last of a file's images, one page at a time.
func sweepPages(u *user, images [][]byte, keep int) {
	file := images[len(images)-1]
	sound, err := forgetInCopy(u, file, keep)
	u.must(nil, err)
	if keep == 1 && sound.Forgotten == 0 {
		u.Fatal("there is nothing to forget")
	}
	for page := firstPage; page < pagesEnd(file); page += container.PageSize {
		states := [][]byte{make([]byte, container.PageSize)}
		for _, image := range images {
			states = append(states, image[page:][:container.PageSize])
		}
		states = slices.CompactFunc(states, bytes.Equal)
		for age, state := range states[:len(states)-1] {
			damaged := bytes.Clone(file)
			copy(damaged[page:], state)
			got, err := forgetInCopy(u, damaged, keep)
			if err != nil {
				continue
			}
			for _, want := range sound.Revisions {
				kept := func(r stardust.RetainedRevision) bool { return r.ID == want.ID && r.Reasons != nil }
				if want.Reasons != nil && !slices.ContainsFunc(got.Revisions, kept) {
					u.Errorf("session %d, state %d of the page at %d: revision %d goes, despite %q", len(images), age, page, want.ID, want.Reasons)
				}
			}
			if got.Versions > sound.Versions || got.Payloads > sound.Payloads || got.ChunkBytes > sound.ChunkBytes {
				u.Errorf("session %d, state %d of the page at %d: %d bytes go, not %d", len(images), age, page, got.ChunkBytes, sound.ChunkBytes)
			}
		}
	}
}

func forgetInCopy(u *user, file []byte, keep int) (*stardust.ForgetReport, error) {
	dir := need.FastDir(u.T)
	defer os.RemoveAll(dir)
	u.must(nil, os.WriteFile(dir+"/db", file, 0o600))
	db, err := stardust.Open(dir+"/db", withObjects())
	if err != nil {
		return nil, err
	}
	defer db.Close()
	report, err := db.Forget(u.Context(), &stardust.ForgetOptions{KeepLast: keep})
	if err != nil && !errors.Is(err, stardust.StatusEvaluationFailed) {
		u.Errorf("the refusal does not tell of damage: %v", err)
	}
	return report, err
}
