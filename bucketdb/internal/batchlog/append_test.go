package batchlog

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
)

func TestOneOfTwoWritersGetsANumber(t *testing.T) {
	l := newLog(t, 0)
	for _, c := range []struct {
		data string
		want bool
	}{{"first", true}, {"second", false}, {"first", true}} {
		if got, err := l.Append(t.Context(), NewBatch(&bucketformat.Batch{Number: 1}, []byte(c.data)), nil); got != c.want || err != nil {
			t.Errorf("%s: %t, %v", c.data, got, err)
		}
	}
}

func TestAppendLearnsTheOutcomeOfAFailedRequest(t *testing.T) {
	cut := objectstore.Transient(io.ErrUnexpectedEOF, 0)
	once := func(_ context.Context, attempt int) bool { return attempt == 0 }
	for name, c := range map[string]struct {
		first storetest.Fault
		again RetryFunc
		want  error
	}{
		"the answer is lost":             {storetest.Fault{After: cut}, nil, nil},
		"the request is lost":            {storetest.Fault{Before: cut}, nil, ErrUnknown},
		"the request is lost and resent": {storetest.Fault{Before: cut}, once, nil},
		"the request is refused":         {storetest.Fault{Before: objectstore.ErrPermissionDenied}, once, objectstore.ErrPermissionDenied},
	} {
		l, fault := newLog(t, 0), c.first
		l.script(func(op string, _ objectstore.Path) (f storetest.Fault) {
			if op == storeop.Put {
				f, fault = fault, f
			}
			return f
		})
		written, err := l.Append(t.Context(), NewBatch(&bucketformat.Batch{Number: 1}, []byte("batch")), c.again)
		if written != (c.want == nil) || !errors.Is(err, c.want) || errors.Is(err, ErrUnknown) != errors.Is(c.want, ErrUnknown) {
			t.Errorf("%s: %t, %v", name, written, err)
		}
	}
}
