package bucketdb

import (
	"errors"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
)

func TestNoWriteToABucketThatWentBackIsAcknowledged(t *testing.T) {
	for name, c := range map[string]struct {
		pause    time.Duration
		replaced bool
		code     string
	}{
		"quiet":           {time.Minute, false, CodeNotWritten},
		"busy":            {0, false, CodeUnknownOutcome},
		"another's batch": {time.Minute, true, CodeNotWritten},
	} {
		t.Run(name, func(t *testing.T) {
			store, now := newStore(), time.Now()
			db := openLive(t, store, &LiveOptions{Now: func() time.Time { return now }})
			put(t, db.DB, "kept", []byte("1"))
			put(t, db.DB, "lost", []byte("2"))
			must(t, store.Delete(t.Context(), batchlog.Path(2)))
			if c.replaced {
				put(t, openLive(t, store, nil).DB, "more", []byte("3"))
			}
			now = now.Add(c.pause)
			for _, want := range []string{c.code, CodeNotWritten} {
				_, err := db.Tree().Create(stardust.NewNode{Name: "next"})
				e, ok := errors.AsType[*stardust.Error](err)
				if !ok || e.Code != want || !errors.Is(err, ErrDamaged) {
					t.Fatalf("%v, want %s", err, want)
				}
				_, _ = db.live.look(t.Context()) // it must not end the refusal
			}
			if c.replaced {
				return
			}
			if c.code == CodeUnknownOutcome {
				must(t, errOf(Repair(t.Context(), db.DB, store, nil)))
			} else {
				mustPush(t, db.DB, store)
			}
			must(t, errOf(db.live.look(t.Context())))
			put(t, db.DB, "then", []byte("4"))
			mustEqual(t, db.DB, mustClone(t, store))
		})
	}
}
