package payload

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// earlyUploadBytes is how many bytes of new chunks begin an early upload. They make one pack.
const earlyUploadBytes = 8 << 20

// earlyUpload sends the new chunks of a long write upstream, while the later ones are still being cut and hashed. It reads
// them from the draft's records, so it holds no memory. The zero value is ready, and may be used concurrently.
type earlyUpload struct {
	work sync.WaitGroup

	mu           sync.Mutex
	store        *Store
	waiting      []draftChunk
	waitingBytes int64
	ctx          context.Context //nolint:containedctx // of the uploads, which outlast the call that began them
	cancel       context.CancelFunc
	err          error // of the first upload that has failed
	sent         map[digest.Digest]bool
	releases     []func()
}

// add takes a chunk that was just stored, and begins an upload once enough are waiting.
func (e *earlyUpload) add(ctx context.Context, s *Store, c *draftChunk) {
	if s.uploader.Load() == nil || s.holder != nil || !c.needsUpload() {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.waiting, e.waitingBytes = append(e.waiting, *c), e.waitingBytes+c.size
	if e.waitingBytes < earlyUploadBytes || e.err != nil {
		return
	}
	if e.ctx == nil {
		e.ctx, e.cancel = context.WithCancel(context.WithoutCancel(ctx))
		e.store = s
	}
	e.sendWaiting()
}

// sendWaiting uploads the waiting chunks in the background. e.mu is held.
func (e *earlyUpload) sendWaiting() {
	slices.SortStableFunc(e.waiting, func(a, b draftChunk) int { return a.firstPosition - b.firstPosition })
	chunks := make([]NewChunk, len(e.waiting))
	for i := range chunks {
		chunks[i] = e.store.toNewChunk(&e.waiting[i])
	}
	e.waiting, e.waitingBytes = nil, 0
	ctx, cancel, uploader := e.ctx, e.cancel, *e.store.uploader.Load()
	e.work.Go(func() {
		release, err := uploader.Upload(ctx, chunks)
		e.mu.Lock()
		defer e.mu.Unlock()
		if err != nil {
			e.err = cmp.Or(e.err, err)
			cancel() // otherwise each upload that is still queued would wait out the same outage
			return
		}
		if e.sent == nil {
			e.sent = make(map[digest.Digest]bool)
		}
		for _, c := range chunks {
			e.sent[c.Digest] = true
		}
		e.releases = append(e.releases, release)
	})
}

// finish sends the last chunks of a draft that has early uploads, and waits for all. After an error, the caller may send
// what is left in the usual way. No chunk may be added meanwhile.
func (e *earlyUpload) finish(ctx context.Context) error {
	e.mu.Lock()
	cancel := e.cancel
	if cancel != nil && e.err == nil && len(e.waiting) > 0 {
		e.sendWaiting()
	}
	e.waiting, e.waitingBytes = nil, 0
	e.mu.Unlock()
	if cancel == nil {
		return nil
	}
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	e.work.Wait()
	e.mu.Lock()
	defer e.mu.Unlock()
	err := cmp.Or(ctx.Err(), e.err)
	e.ctx, e.cancel, e.err = nil, nil, nil
	return err
}

func (e *earlyUpload) hasSent(chunk digest.Digest) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.sent[chunk]
}

// end stops the uploads, and releases their packs. It must precede the freeing of the draft's records.
func (e *earlyUpload) end() {
	e.mu.Lock()
	if e.cancel != nil {
		e.cancel()
	}
	e.mu.Unlock()
	e.work.Wait()
	for _, release := range e.releases {
		release()
	}
}
