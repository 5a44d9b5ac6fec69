package mirror_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stardustdb/stardust/objectstore"
)

func TestAnExpiredTokenIsRetriedAndWrongCredentialsAreReported(t *testing.T) {
	for refusals, want := range map[int]error{1: nil, 100: objectstore.ErrUnauthenticated} {
		bubble(t, func(e *env) {
			e.store("x", "bytes")
			e.remote.setHook(func(context.Context, call) error {
				if e.remote.count("get", "x") <= refusals {
					return objectstore.ErrUnauthenticated
				}
				return nil
			})
			if err := e.h.Fetch("x").Wait(e.Context()); !errors.Is(err, want) {
				t.Errorf("after %d refusals: %v", refusals, err)
			}
		})
	}
}
