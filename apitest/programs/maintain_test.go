package programs

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/logtest"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func keepLittle(t *testing.T, db *stardust.DB) {
	t.Helper()
	ok(t, db.SetRetention(t.Context(), &stardust.ForgetOptions{KeepWithin: time.Millisecond}))
}

// wantExpiry overwrites a file, and waits until its first version has gone.
func wantExpiry(t *testing.T, db *stardust.DB) {
	t.Helper()
	first := write(t, db.Tree(), "/f", "first")
	kit.Eventually(t, "the first version has expired", func() bool {
		write(t, db.Tree(), "/f", time.Now().String())
		_, err := db.AsOf(first.Revision)
		return codeOf(err) == stardust.CodeForgotten
	})
}

func TestOneWorkerMaintainsThroughTakeovers(t *testing.T) {
	need.NotOnWindows(t, need.NoGuests)
	// Of four workers, the first holds the file. Those with an m have the option. They end in turn.
	for _, workers := range []string{"mmmm", "---m", "m--m", "-m-m"} {
		t.Run(workers, func(t *testing.T) {
			t.Parallel()
			path, log := newPath(t), new(logtest.Log)
			var open []*stardust.DB
			for _, worker := range workers {
				db, _ := openAt(t, path, &stardust.Options{Shared: true, Maintain: worker == 'm', Logger: log.Logger(slog.LevelInfo)})
				open = append(open, db)
			}
			last := open[len(open)-1]
			keepLittle(t, last)
			wantExpiry(t, last)
			if n := strings.Count(log.String(), "applying the retention policy"); n != 1 {
				t.Errorf("%d workers do the work:\n%s", n, log)
			}
			for _, db := range open[:len(open)-1] {
				ok(t, db.Close())
				wantExpiry(t, last)
			}
		})
	}
}

func TestAGuestThatLostItsHolderLeavesTheWorkToTheNext(t *testing.T) {
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	path := newPath(t)
	holder, _ := openAt(t, path, nil)
	ok(t, errorOf((*core.DB)(holder).AcceptGuests()))
	openAt(t, path, &stardust.Options{Guest: true, Maintain: true})
	keepLittle(t, holder)
	wantExpiry(t, holder)
	ok(t, holder.Close())
	next, _ := openAt(t, path, &stardust.Options{Maintain: true})
	wantExpiry(t, next)
}

func TestALiveDatabaseIsMaintained(t *testing.T) {
	t.Parallel()
	options := &stardust.Options{Maintain: true, Plugins: stardust.Plugins{Objects: new(stardust.ObjectsPlugin)}}
	db, err := bucketdb.Open(t.Context(), memory.New(nil), newPath(t), &bucketdb.LiveOptions{Database: options})
	ok(t, err)
	keepLittle(t, db.DB)
	wantExpiry(t, db.DB)
	ok(t, db.Close())
}

func TestMaintainNeedsAWriter(t *testing.T) {
	_, err := stardust.Open(newPath(t), &stardust.Options{ReadOnly: true, Maintain: true})
	if !errors.Is(err, stardust.StatusInvalidArgument) {
		t.Errorf("got %v", err)
	}
}
