package engine

import (
	"slices"
	"sync"

	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/holder"
	"github.com/stardustdb/stardust/internal/payload"
	"github.com/stardustdb/stardust/internal/spool"
)

// spoolBytes is how much a spool takes before the next one begins. Drafts share spools, since a
// batch has thousands, and a spool's space is free only when its last draft has ended.
const spoolBytes = 64 << 20

// draftCopies has what a guest has sent of its drafts, to send it to the next holder too. It may be
// used concurrently.
type draftCopies struct {
	newSpool func() *spool.Spool

	mu      sync.Mutex // guards the spools, too
	drafts  map[uint64]*draftCopy
	current *sharedSpool // takes new chunks; nil when there is none
}

type sharedSpool struct {
	*spool.Spool
	chunks int // of drafts that have not ended
}

// draftCopy is the messages that made one draft.
type draftCopy struct {
	mu    sync.Mutex
	parts []draftPart
	// The holder behind conn has got so many of the parts.
	conn *holder.Conn[message]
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
func (c *draftCopies) send(conn *holder.Conn[message], m *message) (*message, error) {
	if err := c.resend(conn, m.Draft); err != nil {
		return nil, err
	}
	answer, err := ask(conn, m)
	if err != nil {
		return nil, err
	}
	d := c.of(m.Draft)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.conn != conn { // another of its chunks has reached the next holder meanwhile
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
func (c *draftCopies) resend(conn *holder.Conn[message], draft uint64) error {
	d := c.of(draft)
	d.mu.Lock()
	defer d.mu.Unlock()
	if conn.Ended() {
		return holder.ErrEnded
	}
	if d.conn != conn {
		d.conn, d.sent = conn, 0
	}
	for ; d.sent < len(d.parts); d.sent++ {
		m, err := c.load(draft, &d.parts[d.sent])
		if err == nil {
			_, err = ask(conn, m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// areAt reports whether a holder has all parts of some drafts.
func (c *draftCopies) areAt(conn *holder.Conn[message], drafts []uint64) bool {
	return !slices.ContainsFunc(drafts, func(draft uint64) bool {
		d := c.of(draft)
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.conn != conn || d.sent < len(d.parts)
	})
}

func (c *draftCopies) store(m *message) (draftPart, error) {
	if m.Outline != nil {
		return draftPart{outline: m.Outline}, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == nil || c.current.Size() >= spoolBytes {
		c.current = &sharedSpool{Spool: c.newSpool()}
	}
	part := draftPart{digest: m.Digest, spool: c.current, offset: c.current.Size(), size: int64(len(m.Data))}
	part.spool.chunks++
	_, err := part.spool.Write(m.Data)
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
	d := c.of(draft)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.drafts, draft)
	for i := range d.parts {
		c.free(&d.parts[i])
	}
}

// free closes a spool with its last chunk. c.mu is held.
func (c *draftCopies) free(part *draftPart) {
	if part.spool == nil {
		return
	}
	part.spool.chunks--
	if part.spool.chunks > 0 {
		return
	}
	part.spool.Close()
	if c.current == part.spool {
		c.current = nil
	}
}
