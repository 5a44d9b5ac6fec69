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

// The copies of drafts share spools, since a batch has thousands of drafts. A new spool begins when the current one
// reaches minSpoolBytes or 1/spoolSizeDivisor of all copies, whichever is more. Spools are limited because, on a
// file system without holes, a spool's space is freed only with its last chunk.
const (
	minSpoolBytes    = 4 << 20
	spoolSizeDivisor = 8
)

// draftCopies keeps a copy of the drafts that a guest has sent, so that the guest can resend them to the next
// holder. It may be used concurrently. A nil *draftCopies keeps nothing.
type draftCopies struct {
	newSpool func() *spool.Spool

	mu           sync.Mutex // guards the fields below, and the spools
	drafts       map[uint64]*draftCopy
	currentSpool *sharedSpool // the spool that takes new chunks, or nil
	bytes        int64        // total size of the chunks of all drafts
}

// sharedSpool is a spool that holds chunks of several drafts.
type sharedSpool struct {
	*spool.Spool
	liveChunkCount int // number of chunks in the spool whose drafts have not ended
}

// draftCopy has the content of the messages that built one draft.
type draftCopy struct {
	mu    sync.Mutex
	parts []draftPart
	// sentTo is the holder that has received the first sentPartCount parts.
	sentTo        *holderConn
	sentPartCount int
}

// draftPart is one message of a draft: either a chunk in a spool, or the outline that completes the draft.
type draftPart struct {
	outline *payload.ChunkList

	digest       digest.Digest
	spool        *sharedSpool
	offset, size int64
}

func (c *draftCopies) getOrCreate(draft uint64) *draftCopy {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.drafts[draft] == nil {
		c.drafts[draft] = new(draftCopy)
	}
	return c.drafts[draft]
}

// send sends the holder a message that adds to a draft, keeps a copy of the message, and returns the answer. It
// first resends the parts of the draft that this holder lacks.
func (c *draftCopies) send(ctx context.Context, to *holderConn, m *message) (*message, error) {
	if err := c.resend(ctx, to, m.Draft); err != nil {
		return nil, err
	}
	answer, err := to.ask(ctx, m)
	if err != nil || c == nil {
		return answer, err
	}
	d := c.getOrCreate(m.Draft)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.sentTo != to { // another chunk of the draft has meanwhile gone to a newer holder
		return nil, holder.ErrEnded
	}
	part, err := c.store(m)
	if err != nil {
		return nil, err
	}
	d.parts = append(d.parts, part)
	d.sentPartCount++
	return answer, nil
}

// resend sends a holder the parts of a draft that only an earlier holder has received.
func (c *draftCopies) resend(ctx context.Context, to *holderConn, draft uint64) error {
	if c == nil {
		return nil
	}
	d := c.getOrCreate(draft)
	d.mu.Lock()
	defer d.mu.Unlock()
	if to.Ended() {
		return holder.ErrEnded
	}
	if d.sentTo != to {
		d.sentTo, d.sentPartCount = to, 0
	}
	for ; d.sentPartCount < len(d.parts); d.sentPartCount++ {
		m, err := c.load(draft, &d.parts[d.sentPartCount])
		if err == nil {
			_, err = to.ask(ctx, m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// allSentTo reports whether a holder has received all parts of the given drafts.
func (c *draftCopies) allSentTo(to *holderConn, drafts []uint64) bool {
	return c == nil || !slices.ContainsFunc(drafts, func(draft uint64) bool {
		d := c.getOrCreate(draft)
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.sentTo != to || d.sentPartCount < len(d.parts)
	})
}

// eachMessage calls fn with each of the messages that built a draft, in order.
func (c *draftCopies) eachMessage(draft uint64, fn func(*message) error) error {
	d := c.getOrCreate(draft)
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
	d := c.getOrCreate(draft)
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
	if c.currentSpool == nil || c.currentSpool.Size() >= max(minSpoolBytes, c.bytes/spoolSizeDivisor) {
		c.currentSpool = &sharedSpool{Spool: c.newSpool()}
	}
	part := draftPart{digest: m.Digest, spool: c.currentSpool, offset: c.currentSpool.Size()}
	part.spool.liveChunkCount++
	written, err := part.spool.Write(m.Data)
	part.size = int64(written)
	c.bytes += part.size
	if err != nil {
		c.currentSpool = nil
		c.free(&part)
	}
	return part, err
}

func (c *draftCopies) load(draft uint64, part *draftPart) (*message, error) {
	if part.outline != nil {
		return &message{Op: opCompleteDraft, Draft: draft, Outline: part.outline}, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	data := make([]byte, part.size)
	_, err := part.spool.ReadAt(data, part.offset)
	return &message{Op: opStoreChunk, Draft: draft, Digest: part.digest, Data: data}, err
}

// release deletes the copy of a draft that has ended.
func (c *draftCopies) release(draft uint64) {
	if c == nil {
		return
	}
	d := c.getOrCreate(draft)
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

// free frees the spool space of a part, and closes the spool if that was its last chunk. c.mu is held.
func (c *draftCopies) free(part *draftPart) {
	if part.spool == nil {
		return
	}
	part.spool.liveChunkCount--
	c.bytes -= part.size
	if part.spool.liveChunkCount > 0 {
		part.spool.Free(part.offset, part.size)
		return
	}
	part.spool.Close()
	if c.currentSpool == part.spool {
		c.currentSpool = nil
	}
}
