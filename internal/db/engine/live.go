package engine

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/holder"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// The holder of a live file has a bucket, and its guests do not.
//
// The problem: a guest that took over would acknowledge writes that no other machine ever sees. And the
// file lacks content, which only the holder can fetch.
//
// Invariants:
//
//   - The queue of a live file commits nothing without an upstream.
//   - A guest of a live file never takes over. It needs no holder to open the file, or to read what is there.
//   - It never sends a write again. The bucket may have one that the file does not show yet.
//   - Guests that do not know these rules are not admitted, since the messages have another version.
//
// Whoever has the file open for reading, guest or not, asks for missing chunks on a connection of its own.

// liveVersion is the messageVersion of a live file.
const liveVersion = messageVersion + 1000

// version returns that of the messages.
func (e *Engine) version() int {
	if e.Catalog.IsLive() {
		return liveVersion
	}
	return messageVersion
}

// heldContent is the upstream of a live file that another process holds.
type heldContent struct {
	link link
	// consistent is the file's setting as it was last read, and reached says that a holder has ever answered a catch-up.
	consistent atomic.Pointer[stampedSetting]
	reached    atomic.Bool
}

func newHeldContent(file *container.Container) *heldContent {
	return &heldContent{link: link{
		holder: noPeer(),
		find:   func(_ container.Rank, dial func(context.Context) error) error { return dial(context.Background()) },
		dial: func(ctx context.Context, _ container.Rank) (*peer, error) {
			conn, err := holder.DialToRead[message](ctx, file, liveVersion)
			return &peer{Conn: conn}, err
		},
	}}
}

// Read implements payload.Upstream.
func (h *heldContent) Read(ctx context.Context, c *catalog.Chunk, data []byte) error {
	err := h.link.use(ctx, func(to *peer) error {
		answer, err := to.ask(ctx, &message{Op: opFetch, Chunks: []catalog.ChunkRef{{Chunk: c.ID, Size: c.Size}}})
		if err != nil {
			return err
		}
		if digest.Of(answer.Data) != c.Digest {
			return fmt.Errorf("the holder has sent other bytes for chunk %v", c.Digest)
		}
		copy(data, answer.Data)
		return nil
	})
	if errors.Is(err, holder.ErrNoHolder) {
		const message = "the file does not have this content, and stardust replicate --live, which fetches it, does not run"
		return &status.Error{Status: status.Unavailable, Code: status.CodeNotLocal, Message: message, Err: err}
	}
	return err
}

// Expect implements payload.Upstream. Only a reader that has missed a chunk is connected.
func (h *heldContent) Expect(_ context.Context, chunks []catalog.ChunkRef) {
	h.link.tell(&message{Op: opExpect, Chunks: chunks})
}

// Used implements payload.Upstream.
func (*heldContent) Used(int64) {}

// fetch answers a process that has only proved that it may read the file.
func (v *visit) fetch(ctx context.Context, call *holder.Call[message], m *message) {
	if len(m.Chunks) == 0 {
		return
	}
	if m.Op == opCatchUp {
		call.Send(v.catchUp(ctx, m))
		return
	}
	if m.Op == opExpect {
		v.engine.Payloads.Expect(ctx, m.Chunks)
		return
	}
	answer, wanted := new(message), &catalog.Chunk{ID: m.Chunks[0].Chunk, Size: max(0, m.Chunks[0].Size)}
	err := payload.CheckSize(wanted)
	if err == nil {
		answer.Data = make([]byte, wanted.Size)
		err = v.engine.Payloads.ReadChunk(ctx, wanted.ID, answer.Data)
	}
	if err != nil {
		answer = &message{Failure: v.failureOf(err)}
	}
	call.Send(answer)
}
