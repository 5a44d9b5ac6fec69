package reads

import (
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Burst returns the burst of changes on a mount that a commit belongs to, or the zero value.
func Burst(t *stardust.Commit) (burst tree.Burst) {
	for _, f := range slices.Backward(t.Facts) {
		value, isSet := f.Value.(*stardust.Document)
		if isSet && f.Entity == catalog.Root && f.Attribute == catalog.AttributeBurst {
			_ = value.Decode(&burst) // a value of another form names no burst
			break
		}
	}
	return burst
}

// Purged returns how many files and directories the commit of a purge removed from all revisions.
// It is zero for other commits.
func Purged(t *stardust.Commit) (nodes int64) {
	for _, f := range t.Facts {
		count, isDocument := f.Value.(*stardust.Document)
		if isDocument && f.Entity == catalog.Root && f.Attribute == catalog.AttributePurge {
			_ = count.Decode(&nodes) // a value that is not a number counts as zero
		}
	}
	return nodes
}

// TagNames returns the names of the tags that the commit set or removed.
func TagNames(t *stardust.Commit) []string {
	var names []string
	for _, f := range t.Facts {
		name, isTag := strings.CutPrefix(f.Attribute, tree.TagPrefix)
		if !isTag || f.Entity != catalog.Root {
			continue
		}
		var tag tree.Tag
		value, isSet := f.Value.(*stardust.Document)
		if !isSet || value.Decode(&tag) != nil || !tag.IsAmended {
			names = append(names, name)
		}
	}
	return names
}
