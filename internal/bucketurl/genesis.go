package bucketurl

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync/atomic"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/objectstore"
)

// GenesisName is the object that marks a database in a bucket; see docs/design/formats-bucket.md.
const GenesisName = "stardust.json"

// CheckDatabase returns bucketdb.ErrNoDatabase if a store has none.
func CheckDatabase(ctx context.Context, store objectstore.Store) error {
	_, err := objectstore.Head(ctx, store, GenesisName)
	return asNoDatabase(err)
}

func asNoDatabase(err error) error {
	if errors.Is(err, objectstore.ErrNotFound) {
		return bucketdb.ErrNoDatabase
	}
	return err
}

// BlameEndpoint returns err, unless that says that a store has no database and the real cause is a wrong endpoint.
// Through such an endpoint every object is missing, and only a listing reveals the mistake.
func BlameEndpoint(ctx context.Context, store objectstore.Store, err error) error {
	if !errors.Is(err, bucketdb.ErrNoDatabase) {
		return err
	}
	_, mistake := store.ListWithDelimiter(ctx, &objectstore.ListOptions{Prefix: GenesisName})
	if errors.Is(mistake, objectstore.ErrInvalidOption) {
		return mistake
	}
	return err
}

// openingStore remembers the genesis object while a database is opened. Each step of that reads the object, which would
// cost a round trip each time.
type openingStore struct {
	objectstore.Store
	genesis atomic.Pointer[storedObject] // nil unless the object is remembered
}

type storedObject struct {
	data []byte
	meta objectstore.ObjectMeta
}

// remember reads the genesis object, which answers for the store until forget is called. It returns bucketdb.ErrNoDatabase
// if there is none.
func (s *openingStore) remember(ctx context.Context) error {
	data, meta, err := objectstore.ReadAll(ctx, s.Store, GenesisName)
	if err == nil {
		s.genesis.Store(&storedObject{data, meta})
	}
	return asNoDatabase(err)
}

func (s *openingStore) forget() { s.genesis.Store(nil) }

// Get implements objectstore.Store.
func (s *openingStore) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	known := s.genesis.Load()
	if known == nil || path != GenesisName || options != nil {
		return s.Store.Get(ctx, path, options)
	}
	return &objectstore.GetResult{Meta: known.meta, End: int64(len(known.data)), Body: io.NopCloser(bytes.NewReader(known.data))}, nil
}
