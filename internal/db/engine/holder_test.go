package engine

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/holder"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/kit"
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

func TestAGuestThatAsksForNoTurnsGetsOneAfterAConflict(t *testing.T) {
	host, guest := holderAndGuest(t)
	conn, err := holder.Dial[message](t.Context(), guest.Container, container.RankAny, messageVersion)
	kit.Must(t, err)
	defer conn.Close()
	present, _, _ := guest.guest.link.connOrSearch()
	old := &holderConn{Conn: conn}
	// apply sends a batch, and reports whether others then have to wait.
	apply := func(from *holderConn, verb commit.Verb, expected int64) bool {
		edit := commit.Edit{Verb: verb, At: commit.Target{Names: []string{"d"}, ByPath: true}, Expected: expected}
		_, err := from.ask(t.Context(), &message{Op: opApplyChange, Change: &guestChange{Edits: commit.Edits{List: []commit.Edit{edit}, Together: true}}})
		if tree.ReasonOf(err) != tree.Stale {
			kit.Must(t, err)
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		turn, err := host.TakeTurn(ended, 0)
		if err == nil {
			turn.End()
		}
		return err != nil
	}
	if apply(old, commit.Require, 99) {
		t.Error("it has a turn, although no batch has asked for one")
	}
	if apply(present, commit.Require, 99) {
		t.Error("a guest that can ask has a turn")
	}
	if !apply(old, commit.Require, 99) {
		t.Error("it has no turn")
	}
	if apply(old, commit.Mkdir, 0) {
		t.Error("its next try has not ended the turn")
	}
}
