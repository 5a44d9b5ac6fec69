package payload

import (
	"github.com/stardustdb/stardust/internal/storage/digest"
)

const (
	// MostHeld is the size in bytes up to which a draft can stay in memory.
	MostHeld = 64 << 10
	// heldShare is the part of the memory budget that such drafts have together.
	heldShare = 8
)

// Hold returns a draft whose content stays in memory, or nil if there is no room for it. It never waits.
// Such a draft cannot be published: store its [Draft.Held] first.
func (s *Store) Hold(data []byte) *Draft {
	size := int64(len(data))
	if size > MostHeld || !s.memory.hold(size+entryCost) {
		return nil
	}
	name := digest.Of(data)
	d := &Draft{store: s, published: Published{Digest: name, Size: size}, content: append([]byte{}, data...)}
	d.order, d.chunks = []uint32{0}, []draftChunk{{digest: name, size: size}}
	return d
}

// Hold is [Store.Hold] of all that was written. Unless it returns nil, it ends the upload.
func (u *Upload) Hold() (d *Draft) {
	all, ok := u.holdable()
	if ok {
		d = u.store.Hold(all)
	}
	if d != nil {
		u.end(errFinished())
	}
	return d
}

// holdable returns all that was written, if that is still in memory and small enough to stay there.
func (u *Upload) holdable() (all []byte, ok bool) {
	if u.err != nil || u.draft != nil || u.spool == nil || u.Size() > MostHeld {
		return nil, false
	}
	return u.spool.Bytes()
}

// Held returns the content of a draft that stays in memory, and nil for any other. It must not be changed.
func (d *Draft) Held() []byte { return d.content }

// hold takes some bytes for a draft, and reports whether they were to spare.
func (m *memory) hold(n int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waiting > 0 || m.drafts+n > m.limit/heldShare || !m.fits(n) {
		return false
	}
	m.drafts += n
	return true
}

func (m *memory) letGo(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.drafts -= n
	m.used -= n
	m.wake()
}
