package bucketdb

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// downloads counts the GETs of a store, and their bytes.
type downloads struct {
	objectstore.Store
	gets, bytes atomic.Int64
}

func (s *downloads) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	result, err := s.Store.Get(ctx, path, options)
	if options != nil && options.Head {
		return result, err
	}
	s.gets.Add(1)
	if err == nil {
		result.Body = countedBody{result.Body, &s.bytes}
	}
	return result, err
}

type countedBody struct {
	io.ReadCloser
	bytes *atomic.Int64
}

func (b countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.bytes.Add(int64(n))
	return n, err
}

// wantAtMost checks the downloads since its last call.
func (s *downloads) wantAtMost(t *testing.T, what string, gets, bytes int64) {
	t.Helper()
	if gotGets, gotBytes := s.gets.Swap(0), s.bytes.Swap(0); gotGets > gets || gotBytes > bytes {
		t.Errorf("%s: %d GETs of %d bytes; want at most %d of %d", what, gotGets, gotBytes, gets, bytes)
	}
}

func TestARangeCostsItsOwnChunksAndAScanFewRequests(t *testing.T) {
	need.NoRace(t)
	const size, from, length = 40 << 20, 20 << 20, 6 << 20
	data, source, store := noise.Bytes(1, size), newDB(t), &downloads{Store: memory.New(nil)}
	put(t, source, "model", data)
	_, err := Push(t.Context(), source, store, nil)
	must(t, err)
	readRange := func(s *stardust.Reader, to io.Writer) error {
		_, errSeek := s.Seek(from, io.SeekStart)
		part := make([]byte, length)
		_, err := io.ReadFull(s, part)
		_, errWrite := to.Write(part)
		return cmp.Or(errSeek, err, errWrite)
	}
	for name, c := range map[string]struct {
		read        func(s *stardust.Reader, to io.Writer) error
		want        []byte
		gets, bytes int64
	}{
		"a range": {readRange, data[from : from+length], 3, length + 4<<20},
		"a range by ReadAt": {func(s *stardust.Reader, to io.Writer) error {
			_, err := io.CopyBuffer(struct{ io.Writer }{to}, io.NewSectionReader(s, from, length), make([]byte, length))
			return err
		}, data[from : from+length], 3, length + 4<<20},
		"a copy": {func(s *stardust.Reader, to io.Writer) error {
			_, err := s.WriteTo(to)
			return err
		}, data, 6, size + 1<<20},
		"small reads": {func(s *stardust.Reader, to io.Writer) error {
			_, err := io.Copy(struct{ io.Writer }{to}, io.NewSectionReader(s, 0, size))
			return err
		}, data, 11, size + 1<<20},
	} {
		db := openDB(t, cloneKeeping(t, store, KeepRead))
		fetcher := mustFetch(t, db, store)
		stream, err := db.Tree().Open(sha256.Sum256(data))
		must(t, err)
		store.wantAtMost(t, "the clone", 10, 1<<20)
		var got bytes.Buffer
		must(t, c.read(stream, &got), stream.Close())
		fetcher.Close()
		if !bytes.Equal(got.Bytes(), c.want) {
			t.Errorf("%s has wrong bytes", name)
		}
		store.wantAtMost(t, name, c.gets, c.bytes)
	}
}

func TestOpeningABucketDownloadsEachBatchOnceAndFewSingly(t *testing.T) {
	need.SlowUnderWine(t)
	b := newCachedBucket(t)
	store := &downloads{Store: b.store}
	b.store = store
	writer := b.open(false)
	for i := range 135 {
		put(t, writer.DB, fmt.Sprint(i), noise.Bytes(uint64(i), 1000))
	}
	put(t, writer.DB, "z", contentFor("z"))
	must(t, writer.Close())
	store.wantAtMost(t, "the writer", 150, 1<<20)

	b.cache = &Cache{Dir: need.FastDir(t), URL: "memory:"}
	must(t, b.open(true).Close())
	store.wantAtMost(t, "a cold open", 25, 300_000)
	for _, readOnly := range []bool{true, false, true} {
		must(t, b.open(readOnly).Close())
		store.wantAtMost(t, "a warm open", 2, 1000)
	}

	// Neither a later batch nor another one with the same number passes for the known one.
	own, last := b.cache, b.lastBatch()
	b.cache = &Cache{Dir: need.FastDir(t), URL: "memory:"}
	other := b.cache
	b.write("y")
	b.cache = own
	reader := b.open(true)
	b.mustHave(reader.DB, "z", "y")
	must(t, reader.Close(), store.Delete(t.Context(), b.lastBatch()))
	if b.lastBatch() != last {
		t.Fatalf("the log ends with %s", b.lastBatch())
	}
	must(t, os.RemoveAll(other.Dir))
	b.cache = other
	b.write("x")
	b.cache = own
	reader = b.open(true)
	defer reader.Close()
	b.mustHave(reader.DB, "z", "x")
}
