package bucketurl

// Each step of opening a database reads its genesis object, and would wait a round trip for that. So the object is read
// once. If this user has opened the URL before, even that read runs beside the next requests, which assume that the object is
// unchanged. Their answers are held back until the bucket has confirmed that, so nothing is decided on a wrong assumption.
//
// The object of an encrypted database is never assumed, since it has the keys.

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/objectstore"
)

var errWrongAssumption = errors.New("the bucket has not confirmed its database")

// openingStore answers for the genesis object while a database is opened.
type openingStore struct {
	objectstore.Store
	genesis atomic.Pointer[storedObject] // nil unless the object is remembered
	// confirm waits for the bucket's object. It returns errWrongAssumption if that is not the assumed one, or is missing.
	confirm func() error
	// isRefuted is set once confirm has failed. Later requests would only wait out the same outage.
	isRefuted atomic.Bool
}

type storedObject struct {
	data []byte
	meta objectstore.ObjectMeta
}

// readGenesis returns a store that has read the genesis object, or bucketdb.ErrNoDatabase if there is none.
func readGenesis(ctx context.Context, store objectstore.Store) (*openingStore, error) {
	data, meta, err := objectstore.ReadAll(ctx, store, GenesisName)
	if err != nil {
		return nil, asNoDatabase(err)
	}
	s := &openingStore{Store: store, confirm: func() error { return nil }}
	s.genesis.Store(&storedObject{data, meta})
	return s, nil
}

// assumeGenesis returns a store that assumes its genesis object to have these bytes. The caller must call confirm.
func assumeGenesis(ctx context.Context, store objectstore.Store, assumed []byte) *openingStore {
	s := &openingStore{Store: store, confirm: sync.OnceValue(func() error {
		data, _, err := objectstore.ReadAll(ctx, store, GenesisName)
		if errors.Is(err, objectstore.ErrNotFound) || err == nil && !bytes.Equal(data, assumed) {
			return errWrongAssumption
		}
		return err
	})}
	s.genesis.Store(&storedObject{assumed, objectstore.ObjectMeta{Path: GenesisName, Size: int64(len(assumed))}})
	go func() { s.isRefuted.Store(s.confirm() != nil) }() // the caller's call waits for this one
	return s
}

// Get implements objectstore.Store.
func (s *openingStore) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if known := s.genesis.Load(); known != nil && path == GenesisName && options == nil {
		return &objectstore.GetResult{Meta: known.meta, End: int64(len(known.data)), Body: io.NopCloser(bytes.NewReader(known.data))}, nil
	}
	if !s.isRefuted.Load() {
		result, err := s.Store.Get(ctx, path, options)
		if s.confirm() == nil {
			return result, err
		}
		if err == nil && result.Body != nil {
			_ = result.Body.Close()
		}
	}
	return nil, &objectstore.Error{Op: "get", Path: string(path), Err: errWrongAssumption}
}

// List implements objectstore.Store.
func (s *openingStore) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		for meta, err := range s.Store.List(ctx, options) {
			if s.confirm() != nil {
				break
			}
			if !yield(meta, err) {
				return
			}
		}
		if s.confirm() != nil {
			yield(objectstore.ObjectMeta{}, &objectstore.Error{Op: "list", Err: errWrongAssumption})
		}
	}
}

// genesisRecord is the path of a file with the genesis object that a URL last had. It is empty if the user has no cache.
type genesisRecord string

func genesisRecordOf(cache *bucketdb.Cache) genesisRecord {
	if cache.Dir == "" {
		return ""
	}
	return genesisRecord(filepath.Join(KnownDir(), fmt.Sprintf("genesis-%.16x", sha256.Sum256([]byte(cache.URL+"\x00"+cache.Endpoint)))))
}

// load returns the object, or nil. The record only saves time, so all its errors are ignored.
func (r genesisRecord) load() []byte {
	data, _ := os.ReadFile(string(r))
	return data
}

func (r genesisRecord) store(data []byte) {
	if r != "" && os.MkdirAll(filepath.Dir(string(r)), 0o700) == nil {
		_ = os.WriteFile(string(r), data, 0o600)
	}
}

func (r genesisRecord) remove() { _ = os.Remove(string(r)) }
