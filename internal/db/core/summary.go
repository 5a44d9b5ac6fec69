package core

import (
	"bytes"
	"io/fs"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// MaxLinkSize is the size in bytes of the longest target of a symbolic link that Linux and macOS allow.
const MaxLinkSize = 4096

// IsLink reports whether a version of a file, whose content was just read, is a symbolic link. Most content rules that out, and
// the answer then costs nothing.
func (v Tree) IsLink(entity, revision int64, content []byte) (isLink bool, _ error) {
	if len(content) == 0 || len(content) > MaxLinkSize || bytes.IndexByte(content, 0) >= 0 {
		return false, nil
	}
	err := v.WithoutCatchUp().LookupRows(func(l *catalog.Lookup) error {
		summary, err := SummaryOf(l, entity, revision, true)
		isLink = summary.IsLink
		return err
	})
	return isLink, WithOp(OpOpen, err)
}

// SummaryOf returns what [Summarize] does for a node that a lookup has found, from a cache if possible.
func SummaryOf(l *catalog.Lookup, entity, revision int64, isFile bool) (catalog.FileSummary, error) {
	return l.Summary(entity, revision, func(view *catalog.View) (catalog.FileSummary, error) {
		stored, err := tree.StoredFile(view, entity)
		if err != nil {
			return catalog.FileSummary{}, err
		}
		return Summarize(view, &stored, revision, isFile)
	})
}

// DefaultMode returns the mode of a node without stored permissions.
func DefaultMode(isFile bool) fs.FileMode {
	if isFile {
		return 0o444
	}
	return fs.ModeDir | 0o555
}

// Summarize returns a node's mode and modification time. It takes them from the stored metadata, and falls back on
// DefaultMode and the commit time of the node's revision.
func Summarize(view *catalog.View, stored *attributes.File, revision int64, isFile bool) (catalog.FileSummary, error) {
	summary := catalog.FileSummary{Mode: DefaultMode(isFile), Modified: stored.MTime, IsLink: isFile && stored.Type == attributes.Symlink}
	if stored.HasMode {
		summary.Mode = summary.Mode.Type() | stored.FileMode()
	}
	if !stored.MTime.IsZero() {
		return summary, nil
	}
	committed, found, err := view.CommitTime(revision)
	if found {
		summary.Modified = committed
	}
	return summary, err
}
