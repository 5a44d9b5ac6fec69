package bucketurl

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// absentStore does not answer until a time.
type absentStore struct {
	objectstore.Store
	until time.Time
}

func (s absentStore) Delete(context.Context, objectstore.Path) error {
	if time.Now().Before(s.until) {
		return syscall.ECONNREFUSED
	}
	return nil
}

func TestAJobWaitsForItsBucketOnce(t *testing.T) {
	const timeout = 10 * time.Minute
	for name, c := range map[string]struct {
		outage, interrupt, want time.Duration
		fails                   bool
	}{
		"five minutes": {5 * time.Minute, time.Hour, 5 * time.Minute, false},
		"too long":     {time.Hour, time.Hour, timeout, true},
		"interrupted":  {time.Hour, time.Minute, time.Minute, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			notices := 0
			job, stop := context.WithTimeout(t.Context(), c.interrupt)
			defer stop()
			began, outage := time.Now(), NewJobOutage(job, timeout, func(string, time.Duration, error) { notices++ })
			store := retry.New(absentStore{memory.New(nil), began.Add(c.outage)}, outage.retryOptions("s3://b", 0))
			err := errors.Join(store.Delete(t.Context(), "a"), store.Delete(t.Context(), "b"))
			took := time.Since(began).Truncate(time.Minute)
			if (err != nil) != c.fails || took != c.want || notices == 0 {
				t.Errorf("%s: took %v, want %v; returned %v; %d notices", name, took, c.want, err, notices)
			}
		})
	}
}

func TestAProgramWaitsForItsBucketInEachCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		outage := NewOutage(time.Minute, func(string, time.Duration, error) {})
		store := retry.New(absentStore{memory.New(nil), time.Now().Add(90 * time.Second)}, outage.retryOptions("s3://b", 0))
		if first, second := store.Delete(t.Context(), "a"), store.Delete(t.Context(), "a"); first == nil || second != nil {
			t.Errorf("the call within the outage returned %v, and the one that outlasts it %v", first, second)
		}
	})
}

// hangingStore fails as a driver does whose server never answers.
type hangingStore struct {
	objectstore.Store
	limit time.Duration
}

func (s hangingStore) Delete(context.Context, objectstore.Path) error {
	<-time.After(s.limit)
	return silence.Error(s.limit)
}

func TestTheTimeoutAlsoBoundsAServerThatHangs(t *testing.T) {
	for _, timeout := range []time.Duration{0, 20 * time.Second, 90 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			outage := NewJobOutage(t.Context(), timeout, func(string, time.Duration, error) {})
			store := retry.New(hangingStore{memory.New(nil), outage.silenceTimeout()}, outage.retryOptions("s3://b", 0))
			for range 100 {
				if store.Delete(t.Context(), "a") == nil {
					t.Fatal("a call succeeded")
				}
			}
			took := time.Since(began)
			if took < timeout || took > timeout+shortestSilence {
				t.Errorf("took %v with a timeout of %v", took, timeout)
			}
		})
	}
}
