package catalog

import (
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/storage/readset"
)

// Revision is a transaction whose tree can be read.
type Revision struct {
	ID   int64
	Time time.Time
	// Before is the readable revision before this one, or zero.
	Before int64
	// Same says that the tree is as in that revision: the
	// transactions since only said something about the database, such as a name of a
	// revision. It is false for the oldest.
	Same bool
	// Emptied says that besides, nothing is left of what the transaction did, as after a purge.
	Emptied bool
}

// Skim lets [View.Revisions] leave out those between two revisions whose times are in [From, Until], and
// at most Step apart. It leaves out none before the last forgotten one, or before a listed one that is older
// than From. The zero value leaves out nothing.
type Skim struct {
	From, Until time.Time
	Step        time.Duration
	// Newest is how many of the last revisions are listed in any case.
	Newest int
}

// passes reports whether the revisions between two may be left out.
func (s *Skim) passes(earlier, later time.Time) bool {
	return s.Step > 0 && !earlier.Before(s.From) && !later.After(s.Until) && later.Sub(earlier).Abs() <= s.Step
}

// Revisions returns the transactions whose trees can be read, the last one first. It leaves out what skim
// allows, but none of the wanted ones, which ascend.
func (v *View) Revisions(skim Skim, wanted []int64) ([]Revision, error) {
	gaps, err := v.Gaps()
	if err != nil {
		return nil, err
	}
	list, err := v.skimmed(&skim, gaps, wanted)
	if err != nil {
		return nil, err
	}
	rest := v
	if len(list) > 0 {
		rest = v.At(list[len(list)-1].ID - 1)
	}
	err = rest.readableHeads(gaps, func(h *recordHead) { list = appendHead(list, h) })
	for i := 0; i < len(list) && err == nil; i++ {
		err = v.findSame(&list[i])
	}
	return list, err
}

// appendHead adds the revision before the others. Its Same only says that its first fact does not rule that out.
func appendHead(list []Revision, h *recordHead) []Revision {
	if len(list) > 0 && list[len(list)-1].Before == 0 {
		list[len(list)-1].Before = h.id
	}
	return append(list, Revision{ID: h.id, Time: h.at, Same: h.about})
}

// skimmed begins the list of Revisions with those after the last gap. It doubles its stride while the skim
// passes, and halves it where it does not.
func (v *View) skimmed(skim *Skim, gaps Gaps, wanted []int64) (list []Revision, err error) {
	floor := int64(0)
	if len(gaps) > 0 {
		floor = gaps[len(gaps)-1].last + 1
	}
	for next, stride := v.at, int64(0); skim.Step > 0 && next >= floor; {
		target := max(next-stride, floor)
		if later, _ := slices.BinarySearch(wanted, min(next, forever)+1); later > 0 {
			target = max(target, wanted[later-1])
		}
		var head *recordHead
		err = v.headsBetween(floor, target, func(h *recordHead) bool {
			head = h
			return false
		})
		if err != nil || head == nil && target == next {
			return list, err
		}
		if target < next {
			last := &list[len(list)-1]
			if head == nil || !skim.passes(head.at, last.Time) {
				stride /= 2
				continue
			}
			last.Before, err = v.KeptBefore(last.ID)
			if err != nil {
				return nil, err
			}
		}
		list, next = appendHead(list, head), head.id-1
		if head.at.Before(skim.From) {
			break
		}
		if len(list) >= skim.Newest && skim.passes(head.at, head.at) {
			stride = min(2*stride+1, next)
		}
	}
	return list, nil
}

// findSame settles a revision's Same and Emptied.
func (v *View) findSame(r *Revision) error {
	r.Same = r.Same && r.Before != 0
	if !r.Same {
		return nil
	}
	// A transaction takes its id after those of its new nodes. That spares reading the records of an import.
	made, _, err := v.At(r.ID).Node(r.ID - 1)
	if err != nil || made.Revision == r.ID {
		r.Same = false
		return err
	}
	// Its own facts do not tell: a forget may have left none, while forgotten
	// transactions before it hold the changes that only this revision shows.
	return v.Transactions(r.Before+1, func(t *Transaction) bool {
		r.Same = !t.ofNodes()
		r.Emptied = !slices.ContainsFunc(t.Facts, func(f Fact) bool {
			return f.Entity != Root || f.Attribute != AttributeAuthor && f.Attribute != readset.NodesNote && f.Attribute != readset.Note
		})
		return r.Same && t.ID < r.ID
	})
}
