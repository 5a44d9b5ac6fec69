package wire

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/objectstore"
)

// issuer hands out the numbers from one, each for a time.
type issuer struct {
	lifetime time.Duration
	last     int
	failure  error
}

func (i *issuer) fetch(context.Context) (int, time.Time, error) {
	if i.failure != nil {
		return 0, time.Time{}, i.failure
	}
	i.last++
	return i.last, time.Now().Add(i.lifetime), nil
}

func TestCredentialsAreRenewedBeforeTheyEnd(t *testing.T) {
	for lifetime, renewal := range map[time.Duration]time.Duration{time.Hour: 55 * time.Minute, time.Minute: 30 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			source := &issuer{lifetime: lifetime}
			lease := NewLease(source.fetch)
			expect := func(after time.Duration, want int) {
				t.Helper()
				_ = clock.Sleep(t.Context(), after)
				_, _ = lease.Get(t.Context()) // it begins a renewal that is due
				synctest.Wait()
				if got, err := lease.Get(t.Context()); got != want || err != nil {
					t.Errorf("of %v: got %d, %v; want %d", lifetime, got, err, want)
				}
			}
			expect(0, 1)
			expect(renewal-time.Second, 1)
			expect(time.Second, 2)
			source.failure = errors.New("the issuer is down")
			expect(renewal, 2)
			source.failure = nil
			expect(0, 2)
			expect((lifetime-renewal)/2, 3)
		})
	}
}

func TestRefusedCredentialsAreReplacedOnce(t *testing.T) {
	source := &issuer{lifetime: time.Hour}
	lease := NewLease(source.fetch)
	refuse := func(sent int) error {
		return lease.Refused(t.Context(), func(n int) bool { return n == sent }, objectstore.ErrUnauthenticated)
	}
	_, _ = lease.Get(t.Context())
	for range 2 { // as two requests that were under way together
		if err := refuse(1); !objectstore.IsTransient(err) || source.last != 2 {
			t.Fatalf("after %d renewals: %v", source.last-1, err)
		}
	}
	lease.Accepted()
	if err := refuse(2); !objectstore.IsTransient(err) {
		t.Errorf("credentials that had worked: %v", err)
	}
	if err := refuse(3); objectstore.IsTransient(err) || !errors.Is(err, objectstore.ErrUnauthenticated) {
		t.Errorf("a replacement that never worked: %v", err)
	}
	source.failure = errors.New("the session has ended")
	if err := refuse(4); !errors.Is(err, source.failure) {
		t.Errorf("without a replacement: %v", err)
	}
}

func TestOnlyACallWithoutValidCredentialsWaitsForASlowSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := &issuer{lifetime: time.Minute}
		lease := NewLease(func(ctx context.Context) (int, time.Time, error) {
			if err := clock.Sleep(ctx, 40*time.Second); err != nil {
				return 0, time.Time{}, err
			}
			return source.fetch(ctx)
		})
		for _, step := range []struct{ after, waits, want int }{{0, 40, 1}, {30, 0, 1}, {29, 0, 1}, {1, 10, 2}} {
			_ = clock.Sleep(t.Context(), time.Duration(step.after)*time.Second)
			request, end := context.WithCancel(t.Context())
			began := time.Now()
			got, err := lease.Get(request)
			end()
			if err != nil || got != step.want || time.Since(began) != time.Duration(step.waits)*time.Second {
				t.Errorf("%+v: got %d after %v: %v", step, got, time.Since(began), err)
			}
		}
	})
}
