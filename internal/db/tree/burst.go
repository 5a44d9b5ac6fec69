package tree

import (
	"encoding/json"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Burst is what a commit says about the burst that it is part of: the changes that one program has made on a mount
// without a pause. The log and an undo take a burst as a run. Retention counts each commit.
type Burst struct {
	ID string `json:"id"`
	// IsBookkeeping says that the commit is no work of a user's, as that of an editor's swap file. Such a commit
	// pushes no other out of the newest ones that retention keeps.
	IsBookkeeping bool `json:"bookkeeping,omitempty"`
}

// burstOf returns what a commit says about its burst, or the zero value.
func burstOf(t *catalog.Transaction) (burst Burst) {
	for _, f := range t.Facts {
		if f.Entity == catalog.Root && f.Attribute == catalog.AttributeBurst {
			_ = json.Unmarshal(f.Value.Bytes, &burst) // a value of another form names no burst
		}
	}
	return burst
}

// Bookkeeping returns which of some readable revisions are bookkeeping. The revisions ascend.
func Bookkeeping(v *catalog.View, revisions []catalog.Revision) (map[int64]bool, error) {
	found := make(map[int64]bool)
	last := catalog.AttributeRow{Revision: catalog.LatestRevision} // the last commit of a burst, up to the present revision
	for _, r := range slices.Backward(revisions) {
		if last.Revision > r.ID {
			var err error
			last, err = v.At(r.ID).Annotation(catalog.AttributeBurst)
			if err != nil {
				return nil, err
			}
		}
		var burst Burst
		if last.Revision == r.ID && json.Unmarshal(last.Value, &burst) == nil && burst.IsBookkeeping {
			found[r.ID] = true
		}
	}
	return found, nil
}
