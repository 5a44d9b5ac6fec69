package tree

import (
	"bytes"
	"encoding/json"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Burst is what a commit says about the burst that it is part of: the changes that one program has made on a mount
// without a pause. The log and an undo take a burst as a run. Retention does not read it, and so counts each commit.
type Burst struct {
	ID string `json:"id"`
	// IsBookkeeping says that the commit is no work of a user's, as that of an editor's swap file.
	IsBookkeeping bool `json:"bookkeeping,omitempty"`
}

// EachBurstCommit calls fn with the revision of each commit of a burst that the history has.
func EachBurstCommit(v *catalog.View, fn func(burstID string, revision int64)) error {
	var burst Burst
	var parsed []byte
	return v.AnnotationValues(catalog.AttributeBurst, func(a *catalog.AttributeRow) bool {
		if !bytes.Equal(a.Value, parsed) {
			burst, parsed = Burst{}, a.Value
			_ = json.Unmarshal(a.Value, &burst) // a value of another form names no burst
		}
		if burst.ID != "" {
			fn(burst.ID, a.Revision)
		}
		return true
	})
}
