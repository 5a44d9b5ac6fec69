package holder

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// unproven pretends to answer challenges, as a process without the right or the key must.
type unproven struct{ File }

func (unproven) ProveWriteAccess([]byte) (func(), error) { return func() {}, nil }

func TestBothSidesMustProveThemselves(t *testing.T) {
	need.NotOnWindows(t, need.NoGuests)
	path := filepath.Join(t.TempDir(), "db")
	open := func(o container.Options) File {
		c, err := container.Open(path, o)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	writer, reader := open(container.Options{Create: true}), open(container.Options{ReadOnly: true})
	for name, c := range map[string]struct {
		holder, guest File
		version       int
		meet          bool
	}{
		"both prove":      {writer, reader, 1, true},
		"only the holder": {writer, unproven{reader}, 1, false},
		"only the guest":  {unproven{writer}, reader, 1, false},
		"another version": {writer, reader, 2, false},
	} {
		var welcomed atomic.Bool
		server, err := Listen(c.holder, container.RankAny, 1, nil, func(func()) (Handler[string], func()) {
			welcomed.Store(true)
			return func(_ context.Context, call *Call[string], first *string) { call.Send(new(*first + "!")) }, func() {}
		})
		if err != nil {
			t.Fatal(err)
		}
		conn, err := Dial[string](t.Context(), c.guest, container.RankAny, c.version)
		if err == nil {
			call, _ := conn.Call(t.Context(), new("hello"))
			if answer, err := call.Receive(t.Context()); err != nil || *answer != "hello!" {
				t.Errorf("%s: answer %v, %v", name, answer, err)
			}
			conn.Close()
		}
		server.Shutdown(t.Context())
		if errors.Is(err, ErrNoHolder) == c.meet || welcomed.Load() != c.meet {
			t.Errorf("%s: welcomed %v, error %v", name, welcomed.Load(), err)
		}
	}
}

// guessing is a process that may read the file, and lacks its key.
type guessing struct{ File }

func (guessing) ProveReadAccess([]byte) (func(), error) { return func() {}, nil }

func TestAProcessThatMayOnlyReadGetsOnlyWhatIsForReaders(t *testing.T) {
	need.NotOnWindows(t, need.NoGuests)
	path := filepath.Join(t.TempDir(), "db")
	writer, err := container.Open(path, container.Options{Create: true})
	kit.Must(t, err, os.Chmod(path, 0o444))
	defer writer.Close()
	reader, err := container.Open(path, container.Options{ReadOnly: true})
	kit.Must(t, err)
	defer reader.Close()
	answer := func(_ context.Context, call *Call[string], _ *string) { call.Send(new("for readers")) }
	for name, c := range map[string]struct {
		readers Handler[string]
		file    File
		meet    bool
	}{
		"with a proof":    {answer, reader, true},
		"without":         {answer, guessing{reader}, false},
		"no readers here": {nil, reader, false},
	} {
		server, err := Listen(writer, container.RankAny, 1, c.readers, func(func()) (Handler[string], func()) {
			t.Errorf("%s: welcomed as a guest", name)
			return answer, func() {}
		})
		kit.Must(t, err)
		conn, err := DialAsReader[string](t.Context(), c.file, 1)
		if (err == nil) != c.meet {
			t.Errorf("%s: %v", name, err)
		}
		if err == nil {
			call, _ := conn.Call(t.Context(), new("hello"))
			_, err = call.Receive(t.Context())
			kit.Must(t, err)
			defer conn.Close()
		}
		server.Shutdown(t.Context()) // which waits for no reader
	}
}
