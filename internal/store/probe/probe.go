// Package probe finds out what a store really does, since some servers accept a condition and then ignore it.
package probe

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// probeRacers is how many create-only writes ProbeCreate lets race. Stores that
// check first and write later were seen to let several of this many through.
const probeRacers = 32

// CreateOnly finds out whether store honors create-only writes under a race:
// of 32 concurrent ones to one new object under prefix (which may be empty),
// exactly one may win, and the object must hold the winner's bytes. It returns
// nil when that holds, ErrNoCreateOnly when it does not, and the store's own
// error when the probe could not be made. It deletes the object it made, if it may.
func CreateOnly(ctx context.Context, store objectstore.Store, prefix objectstore.Path) error {
	path, err := prefix.Join("probe-" + rand.Text())
	if err != nil {
		return &objectstore.Error{Op: "probe create", Store: store.String(), Path: string(prefix), Err: err}
	}
	defer func() {
		// The clean-up runs even when the caller has given up.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
		defer cancel()
		_ = store.Delete(ctx, path) // a write-once bucket keeps it, and the answer stands
	}()

	errs := make([]error, probeRacers)
	start := make(chan struct{})
	var racers sync.WaitGroup
	for i := range probeRacers {
		racers.Go(func() {
			<-start
			_, errs[i] = store.Put(ctx, path, objectstore.Bytes(probeBody(i)), &objectstore.PutOptions{Mode: objectstore.Create})
		})
	}
	close(start)
	racers.Wait()

	var winners []int
	var failed error
	won := slices.Contains(errs, nil)
	for i, err := range errs {
		switch {
		case err == nil:
			winners = append(winners, i)
		case won && errors.Is(err, objectstore.ErrPermissionDenied):
			// Rights that allow no overwriting may be checked before the condition.
		case errors.Is(err, objectstore.ErrAlreadyExists), objectstore.IsTransient(err):
			// S3 answers some losers of a race with a conflict to be retried.
		default:
			failed = errors.Join(failed, err)
		}
	}
	unsupported := func(format string, args ...any) error {
		return &objectstore.Error{
			Op: "probe create", Store: store.String(), Path: string(path),
			Err: fmt.Errorf("%w: "+format, append([]any{objectstore.ErrNoCreateOnly}, args...)...),
		}
	}
	switch {
	case errors.Is(failed, objectstore.ErrUnsupported):
		refusal := errs[slices.IndexFunc(errs, func(err error) bool { return errors.Is(err, objectstore.ErrUnsupported) })]
		if call, ok := errors.AsType[*objectstore.Error](refusal); ok {
			refusal = call.Err
		}
		return unsupported("the store refuses them (%w)", refusal)
	case failed != nil:
		return failed
	case len(winners) > 1:
		return unsupported("%d of %d racing ones succeeded; some servers honor them only while the bucket's versioning is off", len(winners), probeRacers)
	}
	data, _, err := objectstore.ReadAll(ctx, store, path)
	switch {
	case len(winners) == 0 && err != nil:
		return errors.Join(errs...)
	case len(winners) == 0: // the winner's answer was lost, and the others were refused
		if !slices.ContainsFunc(errs, func(err error) bool { return errors.Is(err, objectstore.ErrAlreadyExists) }) {
			return errors.Join(errs...)
		}
		return nil
	case err != nil:
		return err
	}
	if string(data) != string(probeBody(winners[0])) {
		return unsupported("the object holds the bytes of a writer that was told it had lost")
	}
	return nil
}

func probeBody(i int) []byte { return fmt.Appendf(nil, "create-only probe %d", i) }
