package holder

import (
	"context"
	"errors"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// unproven pretends to answer challenges, as a process without the right or the key must.
type unproven struct{ File }

func (unproven) Prove([]byte) (func(), error) { return func() {}, nil }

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
