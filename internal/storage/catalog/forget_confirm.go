package catalog

import (
	"cmp"
	"maps"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// content is some payloads, and some chunks by their rows.
type content struct {
	payloads map[digest.Digest]bool
	chunks   map[int64]bool
}

func newContent() content { return content{make(map[digest.Digest]bool), make(map[int64]bool)} }

func contentOf(f *Forgetting) content {
	c := newContent()
	for i := range f.Payloads {
		c.payloads[f.Payloads[i].Digest] = true
	}
	for i := range f.Chunks {
		c.chunks[f.Chunks[i].ID] = true
	}
	return c
}

func (c content) add(other content) {
	maps.Copy(c.payloads, other.payloads)
	maps.Copy(c.chunks, other.chunks)
}

// uses is the content of a plan that later transactions name, and later payloads have.
type uses struct {
	content
	transaction, payload int64 // the last ones that were read
}

func newUses(transaction, payload int64) uses { return uses{newContent(), transaction, payload} }

// read adds the uses of some content by the rows that it has not read yet.
func (u *uses) read(v *View, of content) error {
	err := v.Transactions(u.transaction+1, func(t *Transaction) bool {
		for i := range t.Facts {
			f := &t.Facts[i]
			if f.Attribute == AttributeDigest && of.payloads[f.Value.Digest] {
				u.payloads[f.Value.Digest] = true
			}
		}
		u.transaction = t.ID
		return true
	})
	if err != nil {
		return err
	}
	var failed error
	err = v.Payloads(u.payload, func(p *Payload) bool {
		failed = v.eachEntry(p, func(chunk int64) {
			if of.chunks[chunk] {
				u.chunks[chunk] = true
			}
		})
		u.payload = p.ID
		return failed == nil
	})
	return cmp.Or(err, failed)
}

// CatchUp reads what has been committed since the last look, so that Confirm has little left to read.
// It reports whether there was a transaction. Its error is ErrOutdated after another forget.
func (s *Steps) CatchUp(v *View) (busy bool, _ error) {
	err := s.checkMark(v)
	if err != nil {
		return false, err
	}
	before := s.since.transaction
	err = s.since.read(v, s.content)
	return s.since.transaction > before, err
}

func (s *Steps) checkMark(v *View) error {
	mark, err := v.ForgetMark()
	if err == nil && mark != s.mark {
		return ErrOutdated
	}
	return err
}

// Next returns the payloads that the next step is to remove.
func (s *Steps) Next() []Payload { return s.left[0].Payloads }

// KeepsFrom returns the first revision, at least 1, from which the next step drops none.
func (s *Steps) KeepsFrom() int64 {
	dropped := s.left[0].dropped
	if len(dropped) == 0 {
		return 1
	}
	return dropped[len(dropped)-1].last + 1
}

// Confirm returns the next step, for Tx.Forget in the same transaction. It leaves out the content that is in
// use, and the payloads that spare selects. It changes nothing, so it may be called again if the transaction
// fails. Its error is ErrOutdated after another forget.
func (s *Steps) Confirm(t *Tx, spare func(payload int64) bool) (*Forgetting, error) {
	err := s.checkMark(&t.View)
	if err != nil {
		return nil, err
	}
	// The transaction's own rows may yet be rolled back, and their ids used again.
	recent := newUses(s.since.transaction, s.since.payload)
	err = recent.read(&t.View, s.content)
	if err != nil {
		return nil, err
	}
	old, err := t.Gaps()
	if err != nil {
		return nil, err
	}
	planned := s.left[0]
	step := &Forgetting{
		Versions: int64(len(planned.versions)), dropped: planned.dropped, gaps: old.with(planned.dropped),
		also: planned.also, versions: planned.versions, notes: planned.notes, resumes: planned.resumes, leaves: newContent(),
	}
	for _, p := range planned.Payloads {
		named, err := t.namedStill(step, p.ID)
		if err != nil {
			return nil, err
		}
		named = named || s.since.payloads[p.Digest] || recent.payloads[p.Digest]
		if !named && !spare(p.ID) {
			step.Payloads = append(step.Payloads, p)
			step.PayloadBytes += p.Size
			continue
		}
		if !named {
			step.Spared = append(step.Spared, p.ID)
		}
		err = t.eachEntry(&p, func(chunk int64) { step.leaves.chunks[chunk] = true })
		if err != nil {
			return nil, err
		}
	}
	for _, c := range planned.Chunks {
		if s.since.chunks[c.ID] || recent.chunks[c.ID] || step.leaves.chunks[c.ID] {
			continue
		}
		c, err = t.Chunk(c.ID)
		if err != nil { // its record may have moved
			return nil, err
		}
		step.Chunks = append(step.Chunks, c)
		step.ChunkBytes += c.Kept()
	}
	return step, nil
}
