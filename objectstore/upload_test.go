package objectstore_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// slowAnswer stores the first part at once, and answers only when it is released.
type slowAnswer struct {
	*memory.Store
	parts   atomic.Int32
	release chan struct{}
}

func (s *slowAnswer) UploadPart(ctx context.Context, path objectstore.Path, id string, number int, body objectstore.Body) (objectstore.Part, error) {
	part, err := s.Store.UploadPart(ctx, path, id, number, body)
	if s.parts.Add(1) == 1 {
		<-s.release
	}
	return part, err
}

func TestAPartSentTwiceAtOnceCompletes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &slowAnswer{Store: memory.New(nil), release: make(chan struct{})}
		upload, err := objectstore.NewUpload(t.Context(), store, "x", nil)
		if err != nil {
			t.Fatal(err)
		}
		sent := make(chan error)
		for _, content := range []string{"first", "later"} {
			go func() { sent <- upload.PutPart(t.Context(), 1, objectstore.Bytes([]byte(content))) }()
			synctest.Wait()
		}
		close(store.release)
		if err := errors.Join(<-sent, <-sent); err != nil {
			t.Fatal(err)
		}
		_, err = upload.Complete(t.Context())
		if data, _, _ := objectstore.ReadAll(t.Context(), store, "x"); err != nil || string(data) != "later" {
			t.Errorf("%q, %v", data, err)
		}
	})
}
