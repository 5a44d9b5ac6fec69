// Package kit has what tests of many packages share: child processes, proxies and polling.
package kit

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/status"
)

// Must ends the test if one of the errors is not nil.
func Must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// patience only turns a hang into a failure with a name. No test measures time by it.
const patience = 5 * time.Minute

// Eventually returns once a condition holds, and ends the test if it never does. It is for
// what nothing announces, such as the work of another process.
func Eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := Poll(ctx, holds); err != nil {
		t.Fatalf("gave up waiting for this: %s: %v", what, err)
	}
}

// Poll returns nil once a condition holds, or the error of the context. It pauses for a tenth
// of the time that it has waited, so it notices early changes at once and late ones cheaply.
func Poll(ctx context.Context, holds func() bool) error {
	var waited time.Duration
	for !holds() {
		pause := min(max(waited/10, time.Millisecond), 200*time.Millisecond)
		if err := clock.Sleep(ctx, pause); err != nil {
			return err
		}
		waited += pause
	}
	return nil
}

// Purged takes the result of a purge or an erase, for a test whose files may share content. It drops the error
// which says that the call is done, and that some of the data stays in other files.
func Purged[Report any](report Report, err error) (Report, error) {
	if status.HasCode(err, status.CodeIncomplete) {
		return report, nil
	}
	return report, err
}

// ErrorOf returns only the error of a call that also returns a value.
func ErrorOf[T any](_ T, err error) error { return err }
