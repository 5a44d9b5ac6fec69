package replay

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"math"

	"github.com/stardustdb/stardust"
)

// attributeRoot is attributeFile for the root.
const attributeRoot = "stardust/root"

// rootMetadata merges a commit's change of the root's owner, permissions and time into the target's.
func (r *replayer) rootMetadata(ctx context.Context, t *stardust.Transaction) error {
	annotation := annotationOf(t, attributeRoot)
	if annotation == nil {
		return nil
	}
	after, errOurs := annotation.JSON()
	now, errTheirs := r.to.Replica().RootMetadata(ctx, math.MaxInt64)
	if err := cmp.Or(errOurs, errTheirs); err != nil {
		return err
	}
	before := members{} // not nil, so that the time is no conflict
	maps.Copy(before, membersOf(r.root))
	r.root = after
	want, clash := merged(before, membersOf(after), membersOf(now))
	if clash {
		r.addConflict(Conflict{Name: "/"})
	}
	text, err := json.Marshal(want)
	if err != nil || maps.EqualFunc(want, membersOf(now), sameValue) {
		return err
	}
	return r.to.Replica().SetRootMetadata(ctx, text)
}
