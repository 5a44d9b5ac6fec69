package payload

import (
	"context"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

const (
	// MaxInlineSize is the largest size, in bytes, of a draft that stays in memory so that a guest can send it
	// inline with its commit, or so that it can be stored together with other drafts.
	MaxInlineSize = 64 << 10
	// All in-memory drafts together may use 1/inlineBudgetDivisor of the memory budget.
	inlineBudgetDivisor = 8
)

// NewInlineDraft returns a draft that keeps a copy of data in memory instead of storing it. It returns nil if data exceeds
// MaxInlineSize or does not fit in the memory budget, and never waits. An in-memory draft cannot be published:
// first store the bytes that [Draft.InlineContent] returns.
func (s *Store) NewInlineDraft(data []byte) *Draft {
	if !s.reserveInlineDraft(data) {
		return nil
	}
	return s.inlineDraft(digest.Of(data), append([]byte{}, data...))
}

// ReceiveInlineDraft is NewInlineDraft for content that a guest has hashed and sent. The draft takes ownership of data.
func (s *Store) ReceiveInlineDraft(name digest.Digest, data []byte) *Draft {
	if len(data) == 0 || !s.reserveInlineDraft(data) {
		return nil
	}
	return s.inlineDraft(name, data)
}

func (s *Store) reserveInlineDraft(data []byte) bool {
	return len(data) <= MaxInlineSize && s.memory.reserveInline(int64(len(data))+entryCost)
}

func (s *Store) inlineDraft(name digest.Digest, data []byte) *Draft {
	size := int64(len(data))
	d := &Draft{store: s, published: Published{Digest: name, Size: size}, inlineData: data}
	d.chunkOrder, d.chunks = []uint32{0}, []draftChunk{{digest: name, size: size}}
	return d
}

// DetachInline ends the upload, and returns its content as an in-memory draft; see [Store.NewInlineDraft]. If that is not possible, the result is nil and the upload stays open.
func (u *Upload) DetachInline() (d *Draft) {
	all, ok := u.inlineContent()
	if ok {
		d = u.store.NewInlineDraft(all)
	}
	if d != nil {
		u.end(errFinished())
	}
	return d
}

// inlineContent returns the bytes written so far, if they are still in the spool's memory and at most
// MaxInlineSize.
func (u *Upload) inlineContent() (all []byte, ok bool) {
	if u.err != nil || u.draft != nil || u.spool == nil || u.Size() > MaxInlineSize {
		return nil, false
	}
	return u.spool.Bytes()
}

// InlineContent returns the content of an in-memory draft from Store.NewInlineDraft, and nil for any other draft. The caller must not
// modify the bytes.
func (d *Draft) InlineContent() []byte { return d.inlineData }

// reserveInline reserves n bytes for an in-memory draft. It reports false if others wait for memory, or if the
// budget or its share for such drafts is exhausted.
func (m *memoryBudget) reserveInline(n int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waiters > 0 || m.inlineBytes+n > m.limit/inlineBudgetDivisor || !m.reserveLocked(n) {
		return false
	}
	m.inlineBytes += n
	return true
}

// releaseInline releases n bytes that reserveInline reserved.
func (m *memoryBudget) releaseInline(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.inlineBytes -= n
	m.used -= n
	m.wake()
}

// maxGatheredSize is the largest draft, in bytes, that StoreInlineDrafts stores. For larger content, the copies in
// memory would cost more than a system call.
const maxGatheredSize = 16 << 10

// CanGather reports whether [Store.StoreInlineDrafts] would store an in-memory draft of size bytes.
func (s *Store) CanGather(ctx context.Context, size int64) bool {
	isPlainWrite := !IsAppend(ctx) && !IsRewrite(ctx) // an append has its own chunk boundaries, and a rewrite shares records
	return size > 0 && size <= maxGatheredSize && isPlainWrite && s.holder == nil && s.spiller.Load() == nil
}

// StoreInlineDrafts turns small in-memory drafts into stored ones, whose records share system calls; see
// [Store.CanGather]. It skips all other drafts, and nil. Readers of the drafts may run concurrently. After an error,
// the caller must abandon the drafts.
func (s *Store) StoreInlineDrafts(ctx context.Context, drafts []*Draft) error {
	var small []*Draft
	for _, d := range drafts {
		if d != nil && d.inlineData != nil && d.store == s && s.CanGather(ctx, d.Size()) {
			small = append(small, d)
		}
	}
	for group := range slices.Chunk(small, maxGatheredDrafts) {
		err := s.storeTogether(ctx, group)
		if err != nil {
			return err
		}
	}
	return nil
}

// maxGatheredDrafts bounds the buffer in which the heap joins the records of one group.
const maxGatheredDrafts = 256

// storeTogether stores in-memory drafts with one append to the heap.
func (s *Store) storeTogether(ctx context.Context, drafts []*Draft) error {
	s.evictIfDiskIsFull()
	chunks := make([]draftChunk, len(drafts))
	missing := make([]heap.Chunk, 0, len(drafts))
	for i, d := range drafts {
		existing, err := s.findExistingChunk(ctx, d.Digest(), d.inlineData, d.retainRecord)
		if err != nil {
			return err
		}
		chunks[i] = draftChunk{digest: d.Digest(), size: d.Size(), existing: existing, isNew: existing.state == chunkAbsent}
		if chunks[i].hasOwnRecord() {
			missing = append(missing, heap.Chunk{Digest: d.Digest(), Data: d.inlineData})
		}
	}
	locations, err := s.heap.AppendAll(missing)
	if err != nil {
		return err
	}
	for i, d := range drafts {
		if chunks[i].hasOwnRecord() {
			chunks[i].location, locations = locations[0], locations[1:]
		}
		d.replaceInlineData(&chunks[i])
	}
	for _, d := range drafts {
		err := d.repairDuplicatePayload(ctx, nil)
		if err != nil {
			return err
		}
	}
	return nil
}

// replaceInlineData makes a stored chunk the content of an in-memory draft, and releases the draft's memory.
func (d *Draft) replaceInlineData(c *draftChunk) {
	d.mu.Lock()
	d.chunks[0], d.inlineData = *c, nil
	d.mu.Unlock()
	if c.isNew {
		d.newBytes.Add(c.size)
	}
	d.store.memory.releaseInline(d.Size() + entryCost)
}
