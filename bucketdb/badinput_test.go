package bucketdb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
)

// badBucket is a bucket that has been tampered with, and its local files.
type badBucket struct {
	t      *testing.T
	plain  objectstore.Store // unrestricted
	store  objectstore.Store // as seen through the credentials
	ahead  *stardust.DB      // has more than the bucket
	behind *stardust.DB      // was cloned before the last pushes
	packs  []objectstore.Path
}

func newBadBucket(t *testing.T) *badBucket {
	store, db := newStore(), newDB(t)
	fill(t, db)
	mustPush(t, db, store)
	b := &badBucket{t: t, plain: store, store: store, ahead: db, behind: mustClone(t, store)}
	before := pathsUnder(t, store, bucket.PackPrefix)
	for i := range 3 {
		put(t, db, fmt.Sprintf("later %d", i), noise.Bytes(uint64(10+i), 10<<10))
		mustPush(t, db, store)
	}
	for _, p := range pathsUnder(t, store, bucket.PackPrefix) {
		if !slices.Contains(before, p) {
			b.packs = append(b.packs, p)
		}
	}
	put(t, db, "not pushed", noise.Bytes(20, 10<<10))
	return b
}

// fork returns a copy with its own store.
func (b *badBucket) fork(t *testing.T) *badBucket {
	f := *b
	f.t, f.plain = t, newStore()
	for _, p := range pathsUnder(t, b.plain, "") {
		f.write(p, b.read(p))
	}
	f.store = f.plain
	return &f
}

func (b *badBucket) read(path objectstore.Path) []byte {
	data, _, err := objectstore.ReadAll(b.t.Context(), b.plain, path)
	if err != nil {
		b.t.Fatal(err)
	}
	return data
}

func (b *badBucket) write(path objectstore.Path, data []byte) {
	if _, err := b.plain.Put(b.t.Context(), path, objectstore.Bytes(data), nil); err != nil {
		b.t.Fatal(err)
	}
}

func (b *badBucket) remove(path objectstore.Path) {
	if err := b.plain.Delete(b.t.Context(), path); err != nil {
		b.t.Fatal(err)
	}
}

// edit changes a batch and fixes up its checksum.
func (b *badBucket) edit(n int64, change func(*bucketformat.Batch)) {
	l, err := bucketformat.Decode(b.read(batchlog.Path(n)))
	if err != nil {
		b.t.Fatal(err)
	}
	change(l)
	b.write(batchlog.Path(n), l.Encode())
}

func (b *badBucket) head() int64 {
	paths := pathsUnder(b.t, b.plain, batchlog.Prefix)
	n, _ := batchlog.ParsePath(paths[len(paths)-1])
	return n
}

// denied refuses an operation under a prefix, as if the credentials lacked permission.
func (b *badBucket) denied(op, prefix string) {
	b.store = storetest.Faulty(b.store, storetest.FaultyOptions{Script: func(o string, path objectstore.Path) storetest.Fault {
		if o == op && strings.HasPrefix(path.String(), prefix) {
			return storetest.Fault{Before: objectstore.ErrPermissionDenied}
		}
		return storetest.Fault{}
	}})
}

// operations returns every operation that accesses a bucket.
func (b *badBucket) operations() map[string]func(context.Context) error {
	return map[string]func(context.Context) error{
		"push": func(ctx context.Context) error { _, err := Push(ctx, b.ahead, b.store, small()); return err },
		"pull": func(ctx context.Context) error { _, err := Pull(ctx, b.behind, b.store, nil); return err },
		"clone": func(ctx context.Context) error {
			_, err := Clone(ctx, b.store, filepath.Join(need.FastDir(b.t), "clone"), nil)
			return err
		},
		"fsck": func(ctx context.Context) error {
			r, err := Check(ctx, b.store, &CheckOptions{Read: true})
			if err == nil && r.Damaged > 0 {
				err = errors.Join(r.Problems...)
			}
			return err
		},
		"gc": func(ctx context.Context) error { // which must not merge the packs that the test expects to stay
			return errOf(GC(ctx, b.store, &GCOptions{Grace: -1, Repack: RepackNone}))
		},
	}
}

// TestBadInputIsNamed tampers with a bucket in every way that the format, the store and
// credentials allow. Each operation either names the bad object and says what to do, or
// succeeds if it does not need the object. None makes things worse: the bucket's existing
// objects and the files' rows are unchanged.
func TestBadInputIsNamed(t *testing.T) {
	need.SlowUnderWine(t)
	all := []string{"pull", "clone", "fsck", "gc", "push"}
	base, other := newBadBucket(t), newBadBucket(t)
	for name, test := range map[string]struct {
		do   func(*badBucket) (object string) // what must be named
		want error
		// says is the advice expected in the error.
		says string
		fail []string // operations that must fail; others may or may not
	}{
		"no database": {func(b *badBucket) string {
			for _, p := range pathsUnder(b.t, b.plain, "") {
				b.remove(p)
			}
			return "stardust.json"
		}, ErrNoDatabase, "", []string{"pull", "clone", "gc"}},
		"stardust.json deleted": {func(b *badBucket) string { b.remove(bucket.GenesisPath); return "stardust.json" }, nil, "", all},
		"stardust.json cut": {func(b *badBucket) string {
			b.write(bucket.GenesisPath, b.read(bucket.GenesisPath)[:20])
			return "stardust.json"
		}, ErrDamaged, "from a copy", all},
		"stardust.json of a newer version": {func(b *badBucket) string {
			b.write(bucket.GenesisPath, []byte(`{"format":3,"identity":"00"}`+"\n"))
			return "stardust.json"
		}, ErrNewer, "upgrade to read it", all},
		"stardust.json of another database": {func(b *badBucket) string {
			b.write(bucket.GenesisPath, bucketformat.Genesis{Identity: bucketformat.Identity{1}}.Encode())
			return "belongs to the database"
		}, ErrDamaged, "", []string{"push", "clone", "fsck", "gc"}},
		"a foreign log": {func(b *badBucket) string {
			for _, p := range pathsUnder(b.t, b.plain, batchlog.Prefix) {
				b.write(p, other.read(p))
			}
			return batchlog.Prefix
		}, ErrDamaged, "from a copy", all},
		"a newer batch": {func(b *badBucket) string {
			data := b.read(batchlog.Path(b.head()))
			data[3]++
			b.write(batchlog.Path(b.head()), data)
			return string(batchlog.Path(b.head()))
		}, ErrNewer, "upgrade to read it", all},
		"a cut batch": {func(b *badBucket) string {
			data := b.read(batchlog.Path(b.head()))
			b.write(batchlog.Path(b.head()), data[:len(data)/2])
			return string(batchlog.Path(b.head()))
		}, ErrDamaged, "from a copy", all},
		"an edited batch": {func(b *badBucket) string {
			b.edit(b.head()-1, func(l *bucketformat.Batch) { l.Writer[0]++ })
			return string(batchlog.Path(b.head()))
		}, ErrDamaged, "from a copy", []string{"pull", "clone", "fsck", "gc"}},
		"an edited digest": {func(b *badBucket) string {
			b.edit(b.head(), func(l *bucketformat.Batch) { l.Rows.Chunks[0].Digest[0]++ })
			return bucket.PackPrefix
		}, ErrDamaged, "from a copy", []string{"pull", "clone", "fsck"}},
		"an edited tip": {func(b *badBucket) string {
			b.edit(b.head(), func(l *bucketformat.Batch) { l.Tip.Chunk = digest.Of([]byte("x")) })
			return "have diverged"
		}, ErrDiverged, "push to another place", []string{"push"}},
		"a batch in the middle deleted": {func(b *badBucket) string {
			b.remove(batchlog.Path(b.head() - 1))
			return string(batchlog.Path(b.head() - 1))
		}, ErrDamaged, "from a copy", all},
		"the first batch deleted": {func(b *badBucket) string {
			b.remove(batchlog.Path(1))
			return string(batchlog.Path(1))
		}, ErrDamaged, "from a copy", []string{"clone", "fsck", "gc", "push"}}, // a replica that has it needs it no more
		"a pack deleted": {func(b *badBucket) string { b.remove(b.packs[1]); return string(b.packs[1]) }, ErrDamaged, "from a copy", []string{"pull", "clone", "fsck"}},
		"a pack cut": {func(b *badBucket) string {
			data := b.read(b.packs[1])
			b.write(b.packs[1], data[:len(data)/2])
			return string(b.packs[1])
		}, ErrDamaged, "from a copy", []string{"pull", "clone", "fsck"}},
		"a pack damaged": {func(b *badBucket) string {
			data := b.read(b.packs[1])
			data[100] ^= 1
			b.write(b.packs[1], data)
			return string(b.packs[1])
		}, ErrDamaged, "from a copy", []string{"pull", "clone", "fsck"}},
		"a pack under another's name": {func(b *badBucket) string {
			b.write(b.packs[1], b.read(b.packs[0]))
			return string(b.packs[1])
		}, ErrDamaged, "from a copy", []string{"pull", "clone", "fsck"}},
		"a replica of another database": {func(b *badBucket) string {
			b.behind, b.ahead = other.behind, other.ahead
			return ""
		}, nil, "", []string{"push", "pull"}},
		"no right to read":           {func(b *badBucket) string { b.denied(storeop.Get, ""); return "stardust.json" }, objectstore.ErrPermissionDenied, "needs the rights to read", all},
		"no right to list":           {func(b *badBucket) string { b.denied(storeop.List, ""); return "in memory" }, objectstore.ErrPermissionDenied, "list", all},
		"no right to create":         {func(b *badBucket) string { b.denied(storeop.Put, ""); return "stardust.json" }, objectstore.ErrPermissionDenied, "create", []string{"push", "gc"}},
		"no right to create batches": {func(b *badBucket) string { b.denied(storeop.Put, batchlog.Prefix); return batchlog.Prefix }, objectstore.ErrPermissionDenied, "create", []string{"push"}},
		"no right to read packs":     {func(b *badBucket) string { b.denied(storeop.Get, bucket.PackPrefix); return bucket.PackPrefix }, objectstore.ErrPermissionDenied, "needs the rights to read", []string{"pull", "clone", "fsck"}},
	} {
		t.Run(name, func(t *testing.T) {
			b := base.fork(t)
			if !slices.Contains(test.fail, "pull") { // which may change it
				path := filepath.Join(need.FastDir(t), "behind")
				if _, err := CloneFile(t.Context(), base.behind, path, nil); err != nil {
					t.Fatal(err)
				}
				b.behind = openDB(t, path)
			}
			object := test.do(b)
			before := make(map[objectstore.Path][]byte)
			for _, p := range pathsUnder(t, b.plain, "") {
				before[p] = b.read(p)
			}
			_, rows := rowsOf(t, b.behind)
			operations := b.operations()
			for _, op := range all {
				err := operations[op](t.Context())
				switch {
				case err == nil && slices.Contains(test.fail, op):
					t.Errorf("%s succeeded", op)
				case err == nil || !slices.Contains(test.fail, op):
				case test.want != nil && !errors.Is(err, test.want):
					t.Errorf("%s: %v; want %v", op, err, test.want)
				case !strings.Contains(err.Error(), object):
					t.Errorf("%s does not name %q: %v", op, object, err)
				case op != "fsck" && !strings.Contains(strings.ToLower(err.Error()), test.says):
					t.Errorf("%s does not say what to do (%q): %v", op, test.says, err)
				}
			}
			if name != "a replica of another database" {
				if _, now := rowsOf(t, b.behind); len(now.Records) < len(rows.Records) || len(now.Chunks) < len(rows.Chunks) {
					t.Error("the file has lost rows")
				}
				mustBeWhole(t, b.behind)
			}
			for p, data := range before {
				if !bytes.Equal(b.read(p), data) {
					t.Errorf("%s was changed", p)
				}
			}
		})
	}
}

// TestBadInputOfLiveDatabasesIsNamed opens an out-of-date file through a bucket that has
// been tampered with. The error names the object and says what to do, and neither the file
// nor the bucket changes.
func TestBadInputOfLiveDatabasesIsNamed(t *testing.T) {
	base, other := newBadBucket(t), newBadBucket(t)
	for name, test := range map[string]struct {
		do   func(*badBucket) (object string)
		want error
		says string
	}{
		"a batch deleted": {func(b *badBucket) string {
			b.remove(batchlog.Path(b.head() - 1))
			return string(batchlog.Path(b.head() - 1))
		}, ErrDamaged, "from a copy"},
		"a pack deleted": {func(b *badBucket) string { b.remove(b.packs[1]); return string(b.packs[1]) }, ErrDamaged, "from a copy"},
		"a newer batch": {func(b *badBucket) string {
			data := b.read(batchlog.Path(b.head()))
			data[3]++
			b.write(batchlog.Path(b.head()), data)
			return string(batchlog.Path(b.head()))
		}, ErrNewer, "upgrade to read it"},
		"no right to list":        {func(b *badBucket) string { b.denied(storeop.List, ""); return "in memory" }, objectstore.ErrPermissionDenied, "rights"},
		"no right to create":      {func(b *badBucket) string { b.denied(storeop.Put, ""); return "stardust.json" }, objectstore.ErrPermissionDenied, "create"},
		"another database":        {func(b *badBucket) string { b.behind = other.behind; return "have diverged" }, ErrDiverged, "Push to another place"},
		"the file open elsewhere": {func(*badBucket) string { return "" }, stardust.StatusConflict, "in use"},
	} {
		t.Run(name, func(t *testing.T) {
			b := base.fork(t)
			object := test.do(b)
			path := filepath.Join(need.FastDir(t), "file")
			if _, err := CloneFile(t.Context(), b.behind, path, nil); err != nil {
				t.Fatal(err)
			}
			if name == "the file open elsewhere" {
				openDB(t, path)
			}
			objects := pathsUnder(t, b.plain, "")
			db, err := Open(t.Context(), b.store, path, &LiveOptions{Sleep: never})
			if err == nil {
				db.Close()
				t.Fatal("it opened")
			}
			if !errors.Is(err, test.want) || !strings.Contains(err.Error(), object) || !strings.Contains(err.Error(), test.says) {
				t.Errorf("%v; want %v, %q, %q", err, test.want, object, test.says)
			}
			if now := pathsUnder(t, b.plain, ""); len(now) != len(objects) {
				t.Errorf("the bucket has %d objects, had %d", len(now), len(objects))
			}
			if name != "the file open elsewhere" {
				mustBeWhole(t, openDB(t, path)) // without the bucket
			}
		})
	}
}

// TestALiveDatabaseSaysWhichObjectIsMissing deletes another writer's pack while the
// database is open. Writes stop, stale reads continue, and it recovers once the pack is restored.
func TestALiveDatabaseSaysWhichObjectIsMissing(t *testing.T) {
	b := &badBucket{t: t, plain: newStore()}
	one, two := openLive(t, b.plain, nil), openLive(t, b.plain, &LiveOptions{StaleReads: true})
	put(t, one.DB, "theirs", noise.Bytes(1, 2*defaultMaxEmbeddedPack))
	pack := pathsUnder(t, b.plain, bucket.PackPrefix)[0]
	data := b.read(pack)
	b.remove(pack)
	_, err := two.Tree().Create(stardust.NewNode{Name: "ours"})
	if e, ok := errors.AsType[*stardust.Error](err); !ok || e.Code != CodeNotWritten || !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), string(pack)) {
		t.Errorf("%v", err)
	}
	if _, err := two.Tree().Lookup(0, "ours"); !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("%v", err)
	}
	b.write(pack, data)
	if _, err := two.Tree().Create(stardust.NewNode{Name: "ours"}); err != nil {
		t.Error(err)
	}
	mustSync(t, one)
	mustEqual(t, one.DB, two.DB)
}
