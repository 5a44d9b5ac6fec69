package bucketdb

import (
	"context"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
)

// keepsBodies remembers the body of each pack, as an HTTP client does on an idle connection.
type keepsBodies struct {
	objectstore.Store
	mu     sync.Mutex
	bodies []objectstore.Body
}

func (s *keepsBodies) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if strings.HasPrefix(path.String(), bucket.PackPrefix) {
		s.mu.Lock()
		s.bodies = append(s.bodies, body)
		s.mu.Unlock()
	}
	return s.Store.Put(ctx, path, body, options)
}

func TestAPackTakesAtMost13MiBAndOnlyWhileItIsSent(t *testing.T) {
	db, store := newDB(t), &keepsBodies{Store: newStore()}
	put(t, db, "video", noise.Bytes(1, 30<<20))
	must(t, errOf(Push(t.Context(), db, store, nil)))
	if len(store.bodies) != 3 {
		t.Errorf("%d packs", len(store.bodies))
	}
	for _, body := range store.bodies {
		kept, _ := io.Copy(io.Discard, body.Open())
		if body.Size() > 13<<20 || kept != 0 {
			t.Errorf("of a pack of %d bytes, the store still has %d", body.Size(), kept)
		}
	}
	mustEqual(t, db, mustClone(t, store))
}
