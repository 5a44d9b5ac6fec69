package mirror

import (
	"errors"
	"log/slog"
	"reflect"
	"testing"
	"time"

	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func newTestBuilder(t *testing.T) *Builder {
	return NewBuilder(t.TempDir(), memory.New(nil), &KeepAll{WithoutWarming: true})
}

func TestABuilderOpensAMirrorWithItsOptions(t *testing.T) {
	logger, backoff := slog.New(slog.DiscardHandler), objectstore.Backoff{Max: time.Minute}
	m, err := newTestBuilder(t).WithVFS(vfs.OS{}).WithDownloadConcurrency(3).WithoutRemoteScan().
		WithRemoteScanInterval(time.Hour).WithClock(SystemClock{}).WithMaxRetries(4).WithBackoff(backoff).
		WithRandom(func() float64 { return 0.25 }).WithVerification(true).WithLogger(logger).WithIdentity("name").
		WithIndexInterval(2 * time.Hour).WithMaxIdleFiles(5).Build(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	got := m.options
	if got.Random() != 0.25 || got.Logger != logger {
		t.Error("the source of random numbers or the logger is another")
	}
	got.Random = nil
	want := Options{
		VFS: vfs.OS{}, DownloadConcurrency: 3, RemoteScanInterval: time.Hour, Clock: SystemClock{}, MaxRetries: 4,
		Backoff: backoff, Logger: logger, Identity: "name", IndexInterval: 2 * time.Hour, MaxIdleFiles: 5,
		StallTimeout: DefaultStallTimeout, UploadTimeout: DefaultUploadTimeout,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("options %+v, want %+v", got, want)
	}
}

func TestToABuilderZeroIsNotTheDefault(t *testing.T) {
	m, err := newTestBuilder(t).WithMaxRetries(0).WithMaxIdleFiles(0).WithoutRemoteScan().Build(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	if o := m.options; o.MaxRetries.Allow(0) || o.MaxIdleFiles != 0 || !o.WithoutRemoteScan {
		t.Errorf("options %+v", o)
	}
	for i, b := range []*Builder{
		newTestBuilder(t).WithDownloadConcurrency(0), newTestBuilder(t).WithRemoteScanInterval(0),
		newTestBuilder(t).WithIndexInterval(0), newTestBuilder(t).WithMaxIdleFiles(-1),
	} {
		if _, err := b.Build(t.Context()); !errors.As(err, new(*InvalidConfig)) {
			t.Errorf("builder %d: %v, want InvalidConfig", i, err)
		}
	}
}
