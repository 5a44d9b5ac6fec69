package replay

import (
	"cmp"
	"context"
	"reflect"

	"github.com/stardustdb/stardust"
)

// attributeRoot is attributeFile for the root.
const attributeRoot = "stardust/root"

// rootMetadata repeats a commit's change of the root's owner, permissions and time, unless the target
// has changed more of them than the time.
func (r *replayer) rootMetadata(ctx context.Context, t *stardust.Transaction) error {
	note := noteOf(t, attributeRoot)
	if note == nil {
		return nil
	}
	base, errBase := r.base.FileAttributes(0)
	theirs, errTheirs := r.theirs.FileAttributes(0)
	ours, errOurs := r.from.Tree().FileAttributes(0)
	text, errNote := note.JSON()
	if err := cmp.Or(errBase, errTheirs, errOurs, errNote); err != nil {
		return err
	}
	base.ModTime, theirs.ModTime = ours.ModTime, ours.ModTime
	if reflect.DeepEqual(base, theirs) {
		return r.to.Replica().DescribeRoot(ctx, text)
	}
	if !reflect.DeepEqual(ours, theirs) && !reflect.DeepEqual(ours, base) {
		r.addConflict(Conflict{Name: "/"})
	}
	return nil
}
