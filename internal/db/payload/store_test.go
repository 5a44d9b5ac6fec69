package payload

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/heap"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// fixture is a store with its underlying file, heap and catalog.
type fixture struct {
	*Store
	file    *container.Container
	heap    *heap.Heap
	catalog *catalog.Catalog
}

// newFixture creates a store in a new file, in memory if possible.
func newFixture(t testing.TB, memory int64) *fixture {
	t.Helper()
	return newFixtureOn(t, memory, nil)
}

// newFixtureOn is newFixture on a disk with faults.
func newFixtureOn(t testing.TB, memory int64, disk container.Hook) *fixture {
	t.Helper()
	file, err := container.Open(filepath.Join(need.FastDir(t), "db"), container.Options{Create: true, Hook: disk})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })
	rows := newCatalog(t, file)
	records := heap.New(file)
	t.Cleanup(records.Close)
	return &fixture{
		Store: New(rows, records, memory, slog.New(slog.DiscardHandler)),
		file:  file, heap: records, catalog: rows,
	}
}

func newCatalog(t testing.TB, file *container.Container) *catalog.Catalog {
	t.Helper()
	rows, err := catalog.Open(file.DSN(), catalog.Options{Readers: 4, Pragmas: container.Pragmas()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = rows.Close() })
	return rows
}

// commit publishes a draft, as the queue of a database does.
func (p *fixture) commit(d *Draft) error {
	err := p.heap.Sync()
	if err == nil {
		err = p.catalog.Write(context.Background(), d.Publish)
	}
	return err
}

// upload publishes a payload.
func (p *fixture) upload(t testing.TB, data []byte) Published {
	t.Helper()
	u, err := p.NewUpload(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	if _, err := u.Write(t.Context(), data); err != nil {
		t.Fatal(err)
	}
	published, err := u.Finish(t.Context(), p.commit)
	if err != nil {
		t.Fatal(err)
	}
	return published
}

// draft stores a payload without publishing it.
func (p *fixture) draft(t testing.TB, data []byte) *Draft {
	t.Helper()
	u, err := p.NewUpload(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	if _, err := u.Write(t.Context(), data); err != nil {
		t.Fatal(err)
	}
	d, err := u.Detach(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// open opens a reader of a published payload.
func (p *fixture) open(t testing.TB, published Published) *Reader {
	t.Helper()
	var r *Reader
	err := p.catalog.WithLookup(t.Context(), catalog.LatestRevision, func(v *catalog.Lookup) error {
		row, err := v.Content(published.Digest)
		if err != nil {
			return err
		}
		r, err = p.NewReader(v, row)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

// taken returns how many bytes of the file are in use.
func (p *fixture) taken() int64 { return p.file.Tail() - p.heap.FreeBytes() }
