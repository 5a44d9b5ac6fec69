package bucketdb

import (
	"context"
	"iter"
	"strings"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/crypt"
	"github.com/stardustdb/stardust/objectstore"
)

// unencrypted reports whether an object is stored unencrypted, as key slots and objects
// that only probe the store are.
func unencrypted(path objectstore.Path) bool {
	return strings.HasPrefix(string(path), bucket.KeyPrefix) || strings.HasPrefix(string(path), bucket.ProbePrefix)
}

func isGenesis(path objectstore.Path) bool {
	return path == bucket.GenesisPath || path == bucket.SpareGenesisPath
}

// Get implements objectstore.Store. It supports only ranges with both a start and an
// end.
func (s *EncryptedStore) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	switch {
	case isGenesis(path):
		return s.getGenesis(ctx, path)
	case unencrypted(path):
		return s.store.Get(ctx, path, options)
	}
	return s.objects.Get(ctx, path, options)
}

// Put implements objectstore.Store.
func (s *EncryptedStore) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	switch {
	case isGenesis(path):
		return s.putGenesis(ctx, path, options)
	case unencrypted(path):
		return s.store.Put(ctx, path, body, options)
	}
	return s.objects.Put(ctx, path, body, options)
}

// Delete implements objectstore.Store.
func (s *EncryptedStore) Delete(ctx context.Context, path objectstore.Path) error {
	return s.store.Delete(ctx, path)
}

// List implements objectstore.Store.
func (s *EncryptedStore) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		for meta, err := range s.store.List(ctx, options) {
			if err == nil && !isGenesis(meta.Path) && !unencrypted(meta.Path) {
				meta.Size = crypt.PlainSize(meta.Size)
			}
			if !yield(meta, err) {
				return
			}
		}
	}
}

// An encrypted store does not support operations that a database does not need.

// PutMultipart implements objectstore.Store. It returns ErrUnsupported.
func (s *EncryptedStore) PutMultipart(_ context.Context, path objectstore.Path, _ *objectstore.MultipartOptions) (objectstore.Upload, error) {
	return nil, s.failed(objectstore.OpCreateMultipart, path, objectstore.ErrUnsupported)
}

// ListWithDelimiter implements objectstore.Store. It returns ErrUnsupported.
func (s *EncryptedStore) ListWithDelimiter(context.Context, *objectstore.ListOptions) (*objectstore.ListResult, error) {
	return nil, s.failed(objectstore.OpListWithDelimiter, "", objectstore.ErrUnsupported)
}

// Copy implements objectstore.Store. It returns ErrUnsupported.
func (s *EncryptedStore) Copy(_ context.Context, from, _ objectstore.Path, _ *objectstore.CopyOptions) error {
	return s.failed(objectstore.OpCopy, from, objectstore.ErrUnsupported)
}

// Rename implements objectstore.Store. It returns ErrUnsupported.
func (s *EncryptedStore) Rename(_ context.Context, from, _ objectstore.Path, _ *objectstore.CopyOptions) error {
	return s.failed(objectstore.OpRename, from, objectstore.ErrUnsupported)
}

func (s *EncryptedStore) failed(op string, path objectstore.Path, err error) error {
	return &objectstore.Error{Op: op, Store: s.String(), Path: string(path), Err: err}
}

func isEncrypted(store objectstore.Store) bool {
	_, encrypted := store.(*EncryptedStore)
	return encrypted
}
