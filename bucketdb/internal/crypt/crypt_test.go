package crypt

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// whole is a Store as an objectstore.Store, for that package's helpers.
type whole struct {
	objectstore.Store
	objects *Store
}

func (w whole) Get(ctx context.Context, path objectstore.Path, o *objectstore.GetOptions) (*objectstore.GetResult, error) {
	return w.objects.Get(ctx, path, o)
}

func (w whole) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, o *objectstore.PutOptions) (*objectstore.PutResult, error) {
	return w.objects.Put(ctx, path, body, o)
}

func newStore(store objectstore.Store) whole {
	key := seal.Key(noise.Bytes(1, seal.KeySize))
	return whole{store, New(store, key.Objects(bucketformat.Identity{1}))}
}

// stored returns an object as the store has it.
func stored(t *testing.T, store objectstore.Store, path objectstore.Path) []byte {
	t.Helper()
	data, _, err := objectstore.ReadAll(t.Context(), store, path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// edges returns sizes around block boundaries.
func edges() []int {
	return []int{0, 1, BlockSize - 1, BlockSize, BlockSize + 1, 3*BlockSize - 1, 3 * BlockSize, 3*BlockSize + 70}
}

// TestEncryptedObjectsAreReadInRanges checks that ranged reads, full reads and listings
// match what was written.
func TestEncryptedObjectsAreReadInRanges(t *testing.T) {
	store := memory.New(nil)
	s := newStore(store)
	random := rand.New(rand.NewPCG(1, 2))
	for _, size := range edges() {
		path, data := objectstore.Path(fmt.Sprintf("packs/%d", size)), noise.Bytes(uint64(size), size)
		body := objectstore.Bytes(data)
		if size%2 == 1 {
			body = objectstore.Stream(bytes.NewReader(data), int64(size))
		}
		if _, err := s.Put(t.Context(), path, body, nil); err != nil {
			t.Fatal(err)
		}
		got, meta, err := objectstore.ReadAll(t.Context(), s, path)
		if err != nil || !bytes.Equal(got, data) || meta.Size != int64(size) {
			t.Fatalf("%d bytes came back as %d of %d, %v", size, len(got), meta.Size, err)
		}
		if head, err := objectstore.Head(t.Context(), s, path); err != nil || head.Size != int64(size) {
			t.Errorf("%d bytes are %d, %v", size, head.Size, err)
		}
		for range 50 {
			start := random.Int64N(int64(size) + 2)
			end := start + 1 + random.Int64N(2*BlockSize)
			result, err := s.Get(t.Context(), path, &objectstore.GetOptions{Range: objectstore.Bounded(start, end)})
			if start >= int64(size) {
				if !errors.Is(err, objectstore.ErrInvalidRange) {
					t.Fatalf("[%d, %d) of %d: %v", start, end, size, err)
				}
				continue
			}
			if err != nil {
				t.Fatal(err)
			}
			end = min(end, int64(size))
			got, err := io.ReadAll(result.Body)
			if err != nil || !bytes.Equal(got, data[start:end]) || result.Start != start || result.End != end {
				t.Fatalf("[%d, %d) of %d: %d bytes, [%d, %d), %v", start, end, size, len(got), result.Start, result.End, err)
			}
			if err := result.Body.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
	for meta, err := range store.List(t.Context(), nil) {
		if err != nil || fmt.Sprintf("packs/%d", PlainSize(meta.Size)) != string(meta.Path) {
			t.Errorf("%s has %d bytes, %v", meta.Path, meta.Size, err)
		}
	}
}

// TestNoOtherBytesPassForAnObject checks that altered, truncated, extended or reordered
// bytes are rejected, as are another object's.
func TestNoOtherBytesPassForAnObject(t *testing.T) {
	store := memory.New(nil)
	s := newStore(store)
	write := func(to objectstore.Store, path objectstore.Path, data []byte) {
		t.Helper()
		if _, err := to.Put(t.Context(), path, objectstore.Bytes(data), nil); err != nil {
			t.Fatal(err)
		}
	}
	const path = "packs/a"
	data := noise.Bytes(1, 2*BlockSize+100)
	write(s, "packs/b", data)
	write(s, path, data)
	one, other := stored(t, store, path), stored(t, store, "packs/b")
	flipped := slices.Clone(one)
	flipped[encryptedBlockSize+500] ^= 1
	for name, sealed := range map[string][]byte{
		"changed":                    flipped,
		"cut at the end of a block":  one[:2*encryptedBlockSize],
		"cut within a block":         one[:2*encryptedBlockSize+60],
		"cut within a salt":          one[:2*encryptedBlockSize+10],
		"empty":                      nil,
		"longer":                     slices.Concat(one, make([]byte, 50)),
		"in another order":           slices.Concat(one[encryptedBlockSize:2*encryptedBlockSize], one[:encryptedBlockSize], one[2*encryptedBlockSize:]),
		"another object":             other,
		"another object's last part": slices.Concat(one[:2*encryptedBlockSize], other[2*encryptedBlockSize:]),
	} {
		write(store, path, sealed)
		_, _, err := objectstore.ReadAll(t.Context(), s, path)
		if !errors.Is(err, damage.Err) || !strings.Contains(err.Error(), path) || objectstore.IsTransient(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
	write(store, path, one)
	if got, _, err := objectstore.ReadAll(t.Context(), s, path); err != nil || !bytes.Equal(got, data) {
		t.Errorf("the same bytes again: %v", err)
	}
}

// TestEncryptedObjectsAreReadForGood pins bytes that must decrypt as long as the format
// version is unchanged.
func TestEncryptedObjectsAreReadForGood(t *testing.T) {
	key, store := seal.Key([]byte("0123456789abcdef0123456789ABCDEF")), memory.New(nil)
	id := bucketformat.Identity{0xab, 0xcd}
	if name := bucketformat.KeyName(key.Name(id)).String(); name != "229979badb7b06c25d7f3774969de39d" {
		t.Errorf("the key is called %s", name)
	}
	sealed, err := hex.DecodeString("c54c5112e4193e43edb8de19738c13407e1eb7c9c21fcec9ebd158adbe690a1afbe0a941510480445b2a")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := store.Put(t.Context(), "packs/golden", objectstore.Bytes(sealed), nil); err != nil {
		t.Fatal(err)
	}
	got, _, err := objectstore.ReadAll(t.Context(), whole{store, New(store, key.Objects(id))}, "packs/golden")
	if err != nil || string(got) != "golden" {
		t.Errorf("%q, %v", got, err)
	}
}
