package bucketdb

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
)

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
		"no right to list":        {func(b *badBucket) string { b.denied(objectstore.OpList, ""); return "in memory" }, objectstore.ErrPermissionDenied, "rights"},
		"no right to create":      {func(b *badBucket) string { b.denied(objectstore.OpPut, ""); return "stardust.json" }, objectstore.ErrPermissionDenied, "create"},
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
// database is open. Writes stop, reads continue, and it recovers once the pack is restored.
func TestALiveDatabaseSaysWhichObjectIsMissing(t *testing.T) {
	b := &badBucket{t: t, plain: newStore()}
	one, two := openLive(t, b.plain, nil), openLive(t, b.plain, nil)
	put(t, one.DB, "theirs", noise.Bytes(1, 2*mostInBatch))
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
