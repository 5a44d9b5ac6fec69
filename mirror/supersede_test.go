package mirror_test

import (
	"context"
	"errors"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/retry"
)

func TestOnlyAWriteThatWasPlainlyRefusedKeepsTheCopy(t *testing.T) {
	for _, route := range []mirror.WriteRoute{mirror.WriteMirror, mirror.WriteRemote} {
		for refusal, kept := range map[error]bool{
			objectstore.ErrPermissionDenied: true, objectstore.ErrUnauthenticated: true, syscall.ECONNREFUSED: true,
			errors.Join(retry.ErrAmbiguous, objectstore.ErrPermissionDenied): false,
		} {
			bubble(t, func(e *env) {
				e.put("x", "good")
				e.policy.routePuts(route)
				e.remote.setHook(func(context.Context, call) error { return refusal })
				if _, err := e.m.Put(e.Context(), "x", objectstore.Bytes(nil), nil); err == nil || e.h.Contains("x") != kept {
					t.Errorf("%v, %v: the copy is kept: %v", route, err, e.h.Contains("x"))
				}
			})
		}
	}
}
