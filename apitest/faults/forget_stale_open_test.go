package faults

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// forgetAfterLostWrite lets a holder check its tables and go on. The disk then loses what it has written to
// one page, and the holder or a guest forgets. It returns the end of the pages too.
func forgetAfterLostWrite(t *testing.T, page int64, asGuest bool) (report *stardust.ForgetReport, end int64, err error) {
	options := withObjects()
	options.Shared = true
	u := &user{T: t, path: filepath.Join(need.FastDir(t), "db")}
	u.DB, err = stardust.Open(u.path, options)
	u.must(nil, err)
	defer u.Close()
	settle := func() []byte {
		u.must(access.Engine(u.DB).Catalog.Settle(t.Context(), func() error { return nil }))
		return u.read(u.path)
	}
	large, shared := noise.Bytes(1, 1000), noise.Bytes(2, 100)
	u.put("x", shared)
	u.put("x", large)
	u.must(u.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 2}))
	before := settle()
	u.put("again", shared)
	latest, err := u.Snapshot()
	u.must(nil, err)
	u.must(nil, u.SetTag(t.Context(), "kept", latest.Revision()))
	u.put("x", nil)
	for i := range 3 {
		u.put(fmt.Sprintf("%900d", i), []byte{byte(i)})
	}
	end = pagesEnd(settle())
	if page > 0 {
		file, err := os.OpenFile(u.path, os.O_WRONLY, 0)
		u.must(nil, err)
		u.must(file.WriteAt(before[page:][:container.PageSize], page))
		u.must(nil, file.Close())
	}
	caller := u.DB
	if asGuest {
		caller, err = stardust.Open(u.path, options)
		if err != nil {
			return nil, end, err
		}
		defer caller.Close()
	}
	report, err = caller.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})
	return report, end, err
}

// A holder checks all tables only once. No page that goes back after that may make a forget take more.
func TestNoPageThatGoesBackUnderAHolderMakesAForgetTakeMore(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	sound, end, err := forgetAfterLostWrite(t, 0, false)
	if err != nil || sound.Forgotten == 0 {
		t.Fatalf("without damage: %+v, %v", sound, err)
	}
	for page := firstPage; page < end; page += container.PageSize {
		for _, asGuest := range []bool{false, true} {
			t.Run(fmt.Sprint(page, asGuest), func(t *testing.T) {
				t.Parallel()
				got, _, err := forgetAfterLostWrite(t, page, asGuest)
				if err != nil && !errors.Is(err, stardust.StatusEvaluationFailed) {
					t.Errorf("the refusal does not tell of damage: %v", err)
				}
				same := func(a, b stardust.RetainedRevision) bool { return a.ID == b.ID && slices.Equal(a.Reasons, b.Reasons) }
				if err == nil && (!slices.EqualFunc(got.Revisions, sound.Revisions, same) || got.Versions != sound.Versions || got.ChunkBytes != sound.ChunkBytes) {
					t.Errorf("it forgets %+v, not %+v", got, sound)
				}
			})
		}
	}
}
