package s3_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// cutOffStore loses its connection in every Put.
type cutOffStore struct {
	objectstore.Store
	err error
}

func (s cutOffStore) Put(context.Context, objectstore.Path, objectstore.Body, *objectstore.PutOptions) (*objectstore.PutResult, error) {
	return nil, fmt.Errorf("the connection to the bucket: %w", s.err)
}

func TestAStoresBrokenConnectionIsNotBlamedOnTheClient(t *testing.T) {
	for err, want := range map[error]string{io.ErrUnexpectedEOF: "InternalError", os.ErrDeadlineExceeded: "SlowDown"} {
		e := start(t, cutOffStore{memory.New(nil), err}, s3.Options{Anonymous: true})
		a := do(t, plain(t, e, http.MethodPut, "/"+testBucket+"/key", strings.NewReader("whole")))
		if a.Code != want {
			t.Errorf("%v: %d %s, want %s", err, a.status, a.Code, want)
		}
	}
}
