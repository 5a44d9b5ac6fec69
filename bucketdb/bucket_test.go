package bucketdb

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/retry"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

func TestNotWrittenIsSaidExactlyWhenNoAttemptCanLand(t *testing.T) {
	cut, unsent := objectstore.Transient(errCut, 0), objectstore.Transient(&net.OpError{Op: "dial", Err: errCut}, 0)
	for name, c := range map[string]struct {
		first, later, read error
		code               string
	}{
		"a quota after a cut":   {cut, objectstore.ErrNoSpace, nil, CodeUnknownOutcome},
		"no server after a cut": {cut, unsent, unsent, CodeUnknownOutcome},
		"canceled":              {context.Canceled, context.Canceled, nil, CodeUnknownOutcome},
		"expired credentials":   {objectstore.ErrUnauthenticated, nil, objectstore.ErrUnauthenticated, CodeNotWritten},
		"refused, once reached": {unsent, objectstore.ErrPermissionDenied, nil, CodeNotWritten},
		"never reached":         {unsent, unsent, unsent, CodeNotWritten},
	} {
		inner := newStore()
		db, puts := openLive(t, inner, nil), 0
		faulty := storetest.Faulty(inner, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
			switch {
			case !strings.HasPrefix(path.String(), batchlog.Prefix), op != objectstore.OpPut && puts == 0:
				return storetest.Fault{}
			case op != objectstore.OpPut:
				return storetest.Fault{Before: c.read}
			}
			if puts++; puts == 1 {
				return storetest.Fault{Before: c.first}
			}
			return storetest.Fault{Before: c.later}
		}})
		setStore(db.live.bucket, retry.New(faulty, &retry.Options{MaxRetries: 1, Sleep: func(context.Context, time.Duration) error { return nil }}))
		db.live.bucket.Again = func(_ context.Context, attempt int) bool { return attempt == 0 }
		_, err := db.Tree().Put("a", strings.NewReader("1"), nil)
		if e, ok := errors.AsType[*stardust.Error](err); !ok || e.Code != c.code {
			t.Errorf("%s: %v, want %s", name, err, c.code)
		}
	}
}
