package bucketdb

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/objectstore"
)

// crowd adds a directory with empty files in one commit.
func crowd(t testing.TB, db *stardust.DB, dir string, files int) {
	t.Helper()
	must(t, errOf(db.Tree().Atomically(func(b *stardust.Batch) (err error) {
		for i := 0; i < files && err == nil; i++ {
			err = b.WriteFile(fmt.Sprint(dir, "/", i), nil, &stardust.PutOptions{Parents: true})
		}
		return err
	})))
}

// images returns the paths of a bucket's images.
func images(t testing.TB, store objectstore.Store) (paths []objectstore.Path) {
	t.Helper()
	b, err := bucket.Open(t.Context(), store)
	must(t, err)
	snapshots, err := b.Snapshots(t.Context())
	must(t, err)
	for _, s := range bucket.Images(snapshots) {
		paths = append(paths, s.Path())
	}
	return paths
}

// newMachineWithImage returns a machine with an empty cache, and the path of its bucket's image.
func newMachineWithImage(t *testing.T) (*slotMachine, objectstore.Path) {
	m := newSlotMachine(t, 1)
	writer := m.open(false)
	put(t, writer.DB, "a-secret-name", []byte("text"))
	crowd(t, writer.DB, "crowd", minTailNodes)
	must(t, writer.Close())
	all := images(t, m.store)
	if len(all) != 1 {
		t.Fatalf("the images are %q", all)
	}
	return m.another(), all[0]
}

// opensFromImage opens the database on a new machine, and reports whether that has spared it the log.
func (m *slotMachine) opensFromImage() bool {
	m.Helper()
	r := m.another().open(true)
	defer r.Close()
	m.read(r, 0, 1)
	mustBeWhole(m, r.DB)
	if want, got := shown(m, mustClone(m, m.store)), shown(m, r.DB); !slices.Equal(want, got) {
		m.Error("the machine shows other commits than the log has")
	}
	return !r.isFreshClone
}

func (m *slotMachine) overwrite(path objectstore.Path, change func([]byte) []byte) {
	if data := objectsOf(m, m.store, "")[path]; data != nil {
		must(m, errOf(m.store.Put(m.Context(), path, objectstore.Bytes(change(data)), nil)))
	}
}

func TestANewMachineOpensFromTheImageAndTheTail(t *testing.T) {
	m, _ := newMachineWithImage(t)
	put(t, m.open(false).DB, "tail", []byte("text"))
	if !m.opensFromImage() {
		t.Error("the log was replayed")
	}
	mustBeSound(t, m.store)
}

func TestADamagedImageOnlyCostsTimeAndARepairDeletesIt(t *testing.T) {
	m, path := newMachineWithImage(t)
	intact := objectsOf(t, m.store, "")[path]
	for name, change := range map[string]func([]byte) []byte{
		"a block":    func(data []byte) []byte { data[100] ^= 1; return data },
		"the footer": func(data []byte) []byte { data[len(data)-50] ^= 1; return data },
		"cut short":  func(data []byte) []byte { return data[:len(data)/2] },
		"empty":      func([]byte) []byte { return nil },
	} {
		must(t, errOf(m.store.Put(t.Context(), path, objectstore.Bytes(change(bytes.Clone(intact))), nil)))
		if m.opensFromImage() {
			t.Errorf("%s: the image was used", name)
		}
		if report, err := Check(t.Context(), m.store, &CheckOptions{Read: true}); err != nil || report.Damaged != 1 {
			t.Errorf("%s: the check gives %+v, %v", name, report, err)
		}
		must(t, errOf(Repair(t.Context(), nil, m.store, &CheckOptions{Read: true})))
		mustBeSound(t, m.store)
	}
}

func TestACheckFindsAWellFormedImageThatTheLogDoesNotProve(t *testing.T) {
	m, path := newMachineWithImage(t)
	r := m.open(true)
	b, head := r.live.Load().live.bucket, r.live.Load().live.follower.lastBatch.Load()
	forged := filepath.Join(t.TempDir(), "forged")
	must(t, copyTables(t.Context(), r.DB, forged, "", head))
	copied, err := stardust.Open(forged, &stardust.Options{ReadOnly: true})
	must(t, err)
	defer copied.Close()
	file := (*core.DB)(copied).Engine().Container
	size, err := file.TablesSize()
	must(t, err)
	image, err := b.EncodeImage(t.Context(), head, t.TempDir(), size, func(pages []byte, offset int64) error {
		err := file.ReadPages(pages, offset)
		copy(pages, bytes.ReplaceAll(pages, []byte("a-secret-name"), []byte("a-forged-name")))
		return err
	})
	must(t, err)
	defer image.Close()
	must(t, errOf(m.store.Put(t.Context(), path, image.Body(), nil)))
	if report, err := Check(t.Context(), m.store, &CheckOptions{Read: true}); err != nil || report.Damaged != 1 {
		t.Errorf("the check gives %+v, %v", report, err)
	}
	if got := content(t, mustClone(t, m.store), "a-secret-name"); string(got) != "text" {
		t.Errorf("a clone has %q", got)
	}
}

func TestNoImageHasANameThatACollectionHasRemoved(t *testing.T) {
	m, _ := newMachineWithImage(t)
	eraser := m.open(false)
	must(t, errOf(eraser.Erase(t.Context(), "a-secret-name", nil)), eraser.Close())
	collectAll(t, m.store)
	newcomer := m.another()
	if r := newcomer.open(true); r.isFreshClone {
		t.Error("the bucket has no new image")
	}
	newcomer.eachFile(func(path string, _ fs.FileInfo) {
		if data, _ := os.ReadFile(path); bytes.Contains(data, []byte("a-secret-name")) {
			t.Errorf("%s has the name", path)
		}
	})
	if all := images(t, m.store); len(all) != 1 {
		t.Errorf("the images are %q", all)
	}
}

func TestACollectionGivesAnImageToABucketThatIsOnlyPushedTo(t *testing.T) {
	m := newSlotMachine(t, 1)
	db := mustClone(t, m.store)
	crowd(t, db, "crowd", minTailNodes)
	if mustPush(t, db, m.store); m.opensFromImage() {
		t.Error("a push has written an image")
	}
	if collectAll(t, m.store); !m.opensFromImage() {
		t.Error("the collection has written no image")
	}
}

// refusingImages refuses to store images.
type refusingImages struct{ objectstore.Store }

func (s refusingImages) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, o *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if strings.HasSuffix(string(path), filepath.Ext(string(imagePath(1)))) && strings.HasPrefix(string(path), bucket.SnapshotPrefix) {
		return nil, objectstore.ErrPermissionDenied
	}
	return s.Store.Put(ctx, path, body, o)
}

func TestARefusedOrInterruptedImageFailsNoCall(t *testing.T) {
	for _, isInterrupted := range []bool{false, true} {
		m := newSlotMachine(t, 1)
		if !isInterrupted {
			m.store.Store = refusingImages{m.store.Store}
		}
		r := m.open(false)
		if isInterrupted {
			r.Interrupt()
		}
		crowd(t, r.DB, "crowd", minTailNodes)
		if must(t, r.Close()); m.opensFromImage() {
			t.Errorf("interrupted: %v; there is an image", isInterrupted)
		}
	}
}
