package engine

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func holderAndGuest(t *testing.T) (host, guest *Engine) {
	need.NotOnWindows(t, need.NoGuests)
	path := filepath.Join(t.TempDir(), "db")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	open := func(readOnly bool) *Engine {
		c, err := container.Open(path, container.Options{Create: true, ReadOnly: readOnly, DeferWrites: true})
		must(err)
		e, err := Open(c, Options{ReadOnly: readOnly, MemoryBudget: 32 << 20, Logger: slog.New(slog.DiscardHandler), Now: time.Now})
		must(err)
		t.Cleanup(func() { must(e.Close()) })
		return e
	}
	host = open(false)
	server, err := host.AcceptGuests(container.RankAny, func(err error) error { return err })
	must(err)
	t.Cleanup(func() { server.Shutdown(context.Background()) })
	guest = open(true)
	must(guest.Join(t.Context(), container.RankAny, nil))
	return host, guest
}

func TestAStalledGuestLosesItsTurn(t *testing.T) {
	host, e := holderAndGuest(t)
	annotate := commit.Write{Plan: func(p *commit.Plan) error { p.Annotate("note", []byte("1")); return nil }}
	var own int64
	_, err := e.guest.Turn(t.Context(), time.Millisecond, false, func() (_ *commit.Proposal, err error) {
		own, err = host.Queue.Commit(t.Context(), annotate) // waits for the turn's end
		return new(commit.Proposal), err
	})
	if !errors.Is(err, commit.ErrTurnEnded) {
		t.Fatalf("the stalled turn: %v", err)
	}
	if revision, err := e.Queue.Commit(t.Context(), annotate); err != nil || revision != own+1 {
		t.Errorf("after revision %d, the guest made %d, %v", own, revision, err)
	}
}

func TestAReceiptOfANodeThatIsGoneDoesNotNameTheRoot(t *testing.T) {
	c, err := container.Open(filepath.Join(t.TempDir(), "db"), container.Options{Create: true, DeferWrites: true})
	if err != nil {
		t.Fatal(err)
	}
	e, err := Open(c, Options{MemoryBudget: 32 << 20, Logger: slog.New(slog.DiscardHandler), Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	r := &receipt{Lease: 1, Serial: 1}
	_, err = e.Queue.Commit(t.Context(), commit.Write{Plan: func(p *commit.Plan) error {
		p.Annotate("note", []byte("1"))
		return r.write(p, &commit.Result{Nodes: []catalog.Node{{Entity: 77}}})
	}})
	if err != nil {
		t.Fatal(err)
	}
	result, _, err := r.read(e.Catalog, false)
	if !errors.Is(err, errResultGone) {
		t.Errorf("%+v, %v", result, err)
	}
}
