package engine

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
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

func openEngine(t *testing.T, path string, readOnly bool, now func() time.Time) *Engine {
	t.Helper()
	c, err := container.Open(path, container.Options{Create: true, ReadOnly: readOnly, DeferWrites: true})
	kit.Must(t, err)
	e, err := Open(c, Options{ReadOnly: readOnly, Shared: true, MemoryBudget: 32 << 20, Logger: slog.New(slog.DiscardHandler), Now: now})
	kit.Must(t, err)
	t.Cleanup(func() { kit.Must(t, e.Close()) })
	return e
}

func TestAGuestErasesThroughAnyHolder(t *testing.T) {
	need.NotOnWindows(t, need.NoGuests)
	for _, kind := range []string{"one that answers", "one that ends before it answers"} {
		t.Run(kind, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "db")
			now := func() time.Time { return time.Unix(0, 0) }
			host, guest := openEngine(t, path, false, now), openEngine(t, path, true, time.Now)
			_, err := host.Queue.Commit(t.Context(), commit.Write{Plan: func(p *commit.Plan) error {
				return p.Replay(&catalog.Transaction{ID: 2, Time: now(), Facts: catalog.AppendNodeChange(nil, new(catalog.Node), &catalog.Node{Entity: 1, Name: "secret"})})
			}})
			kit.Must(t, err)
			explain := func(err error) error { return err }
			ended, end := context.WithCancel(t.Context())
			first, err := holder.Listen(host.Container, container.RankAny, messageVersion, nil, func(excuse func()) (holder.Handler[message], func()) {
				v := &guestSession{engine: host, toStatusError: explain, skipShutdownWait: excuse, unprotectUploads: host.ProtectUploads()}
				return func(ctx context.Context, call *holder.Call[message], m *message) {
					if m.Op != opErase || kind == "one that answers" {
						v.handle(ctx, call, m)
						return
					}
					_, _ = v.erase(ctx, call, m)
					_, _ = guest.guest.link.ask(ctx, &message{Op: opHello}) // whose answer follows the plan
					end()
				}, v.end
			})
			kit.Must(t, err)
			context.AfterFunc(ended, func() { first.Shutdown(ended) })
			defer first.Shutdown(ended)
			defer end()
			kit.Must(t, guest.Join(t.Context(), container.RankAny, func(_ container.GuestRank, dial func(context.Context) error) error {
				first.Shutdown(ended)
				next, err := host.AcceptGuests(container.RankAny, explain)
				if err != nil {
					return err
				}
				t.Cleanup(func() { next.Shutdown(ended) })
				return dial(t.Context())
			}))
			defer guest.guest.link.close()

			erased, err := guest.Erase(commit.WithAuthor(t.Context(), "ada"), EraseRequest{Path: "/secret"}, false)
			if err != nil || !slices.Equal(erased.Paths, []string{"/secret"}) {
				t.Errorf("the erase: %+v, %v", erased, err)
			}
			_, err = guest.Erase(t.Context(), EraseRequest{Path: "/secret"}, false)
			if tree.ReasonOf(err) != tree.Missing {
				t.Errorf("the second erase: %v", err)
			}
			kit.Must(t, host.Catalog.Read(t.Context(), catalog.LatestRevision, func(v *catalog.View) error {
				author, err := v.Annotation(catalog.AttributeAuthor)
				if string(author.Value) != `"ada"` {
					t.Errorf("its author is %s", author.Value)
				}
				return err
			}))

			_, err = host.Queue.Commit(t.Context(), commit.Write{Plan: func(p *commit.Plan) error {
				p.Annotate(tree.AttributePolicy, []byte(`{"last":1,"needsRelease0.8":true}`))
				return nil
			}})
			kit.Must(t, err)
			_, err = guest.Forget(t.Context(), ForgetOptions{UsesStoredRules: true})
			if err != nil {
				t.Errorf("a forget by the policy that a purge of release 0.12 has left: %v", err)
			}
		})
	}
}
