package engine

import (
	"context"
	"slices"
	"sync"

	"github.com/stardustdb/stardust/internal/base/spool"
	"github.com/stardustdb/stardust/internal/db/holder"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Drafts share spools, since a batch has thousands. A spool takes spoolBytes, or a part of all that the drafts
// have, before the next one begins. Where a file cannot have holes, its space is free only with its last chunk.
const (
	spoolBytes = 4 << 20
	spoolPart  = 8
)

// draftCopies has what a guest has sent of its drafts, to send it to the next holder too. It may be
// used concurrently. A nil one keeps nothing.
type draftCopies struct {
	newSpool func() *spool.Spool

	mu      sync.Mutex // guards the spools, too
	drafts  map[uint64]*draftCopy
	current *sharedSpool // takes new chunks; nil when there is none
	bytes   int64        // of all drafts
}

type sharedSpool struct {
	*spool.Spool
	chunks int // of drafts that have not ended
}

// draftCopy is the messages that made one draft.
type draftCopy struct {
	mu    sync.Mutex
	parts []draftPart
	// This holder has got so many of the parts.
	to   *peer
	sent int
}

// draftPart is a chunk, or the outline that completes a draft.
type draftPart struct {
	outline *payload.Outline

	digest       digest.Digest
	spool        *sharedSpool
	offset, size int64
}

func (c *draftCopies) of(draft uint64) *draftCopy {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.drafts[draft] == nil {
		c.drafts[draft] = new(draftCopy)
	}
	return c.drafts[draft]
}

// send is ask for a message that adds to a draft. It first sends what the holder lacks of that draft.
func (c *draftCopies) send(ctx context.Context, to *peer, m *message) (*message, error) {
	if err := c.resend(ctx, to, m.Draft); err != nil {
		return nil, err
	}
	answer, err := to.ask(ctx, m)
	if err != nil || c == nil {
		return answer, err
	}
	d := c.of(m.Draft)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.to != to { // another of its chunks has reached the next holder meanwhile
		return nil, holder.ErrEnded
	}
	part, err := c.store(m)
	if err != nil {
		return nil, err
	}
	d.parts = append(d.parts, part)
	d.sent++
	return answer, nil
}

// resend sends the parts of a draft that only an earlier holder has got.
func (c *draftCopies) resend(ctx context.Context, to *peer, draft uint64) error {
	if c == nil {
		return nil
	}
	d := c.of(draft)
	d.mu.Lock()
	defer d.mu.Unlock()
	if to.Ended() {
		return holder.ErrEnded
	}
	if d.to != to {
		d.to, d.sent = to, 0
	}
	for ; d.sent < len(d.parts); d.sent++ {
		m, err := c.load(draft, &d.parts[d.sent])
		if err == nil {
			_, err = to.ask(ctx, m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// areAt reports whether a holder has all parts of some drafts.
func (c *draftCopies) areAt(to *peer, drafts []uint64) bool {
	return c == nil || !slices.ContainsFunc(drafts, func(draft uint64) bool {
		d := c.of(draft)
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.to != to || d.sent < len(d.parts)
	})
}

// each calls fn with the messages that made a draft.
func (c *draftCopies) each(draft uint64, fn func(*message) error) error {
	d := c.of(draft)
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range d.parts {
		m, err := c.load(draft, &d.parts[i])
		if err == nil {
			err = fn(m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// chunk returns the bytes of one of a draft's chunks.
func (c *draftCopies) chunk(draft uint64, name digest.Digest) ([]byte, error) {
	d := c.of(draft)
	d.mu.Lock()
	defer d.mu.Unlock()
	i := slices.IndexFunc(d.parts, func(part draftPart) bool { return part.digest == name })
	if i < 0 {
		return nil, payload.ErrClosed
	}
	m, err := c.load(draft, &d.parts[i])
	return m.Data, err
}

func (c *draftCopies) store(m *message) (draftPart, error) {
	if m.Outline != nil {
		return draftPart{outline: m.Outline}, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == nil || c.current.Size() >= max(spoolBytes, c.bytes/spoolPart) {
		c.current = &sharedSpool{Spool: c.newSpool()}
	}
	part := draftPart{digest: m.Digest, spool: c.current, offset: c.current.Size()}
	part.spool.chunks++
	written, err := part.spool.Write(m.Data)
	part.size = int64(written)
	c.bytes += part.size
	if err != nil {
		c.current = nil
		c.free(&part)
	}
	return part, err
}

func (c *draftCopies) load(draft uint64, part *draftPart) (*message, error) {
	if part.outline != nil {
		return &message{Op: opComplete, Draft: draft, Outline: part.outline}, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	data := make([]byte, part.size)
	_, err := part.spool.ReadAt(data, part.offset)
	return &message{Op: opKeep, Draft: draft, Digest: part.digest, Data: data}, err
}

// release drops the copy of a draft that nothing uses any more.
func (c *draftCopies) release(draft uint64) {
	if c == nil {
		return
	}
	d := c.of(draft)
	d.mu.Lock()
	defer d.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.drafts, draft)
	for i := range d.parts {
		c.free(&d.parts[i])
	}
	d.parts = nil
}

// free gives up the space of a part, and closes a spool with its last chunk. c.mu is held.
func (c *draftCopies) free(part *draftPart) {
	if part.spool == nil {
		return
	}
	part.spool.chunks--
	c.bytes -= part.size
	if part.spool.chunks > 0 {
		part.spool.Free(part.offset, part.size)
		return
	}
	part.spool.Close()
	if c.current == part.spool {
		c.current = nil
	}
}
