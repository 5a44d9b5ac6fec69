package s3_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// Each directory at a database's root is a bucket, so there can be very many.
func TestAnExpiryOfManyBucketsEndsWithItsContext(t *testing.T) {
	names := make(map[string]time.Time)
	for i := range 100_000 {
		names[fmt.Sprint("bucket-", i)] = time.Time{}
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	loads := 0
	h, err := s3.NewHandler(memory.New(nil), s3.Options{
		Bucket: "bucket", Credentials: map[string]string{"access": "secret"},
		OpenBucket:    func(context.Context, string) (objectstore.Store, error) { return nil, objectstore.ErrNoBucket },
		ListBuckets:   func(context.Context) (map[string]time.Time, error) { return names, nil },
		SaveLifecycle: func(context.Context, string, []byte) error { return nil },
		LoadLifecycle: func(context.Context, string) ([]byte, error) {
			loads++
			cancel()
			return nil, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	err = h.Expire(ctx)
	if !errors.Is(err, context.Canceled) || loads != 1 {
		t.Errorf("it has looked at %d buckets: %v", loads, err)
	}
	err = h.Close(t.Context())
	if err != nil {
		t.Error(err)
	}
}
