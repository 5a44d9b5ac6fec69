// Package saves knows how editors save a file as a new node. The history recognizes past saves by its rules, and the
// gateways carry a file's attributes over to the new node.
package saves

import (
	"path"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
)

// MaxPause is the longest pause between two steps by which an editor saves a file.
const MaxPause = time.Minute

// IsBackupName reports whether name is what editors call the backup of a file, such as "a.txt~" for "a.txt".
func IsBackupName(name, of string) bool {
	return strings.HasPrefix(name, of+"~") || strings.HasPrefix(name, of+".") || strings.EqualFold(path.Ext(name), ".bak")
}

// IsJustWritten reports whether a node with these versions looks like an editor's temporary file: it has had no other
// content, and has got that in a recent revision.
func IsJustWritten(versions []stardust.Version, content stardust.Digest, isRecent func(revision int64) bool) bool {
	return !slices.ContainsFunc(versions, func(v stardust.Version) bool {
		return v.Size > 0 && (v.Digest != content || !isRecent(v.Revision))
	})
}

// IsLockName reports whether name is that of a swap or lock file, which an editor keeps beside a file that is open.
func IsLockName(name string) bool {
	// These are the names of vim and nano, Kate, Emacs and LibreOffice.
	for _, pattern := range [...]string{".*.sw[a-px]", ".*.swpx", ".*.kate-swp", ".#*", "#*#", ".~lock.*#"} {
		matches, _ := path.Match(pattern, name) // the patterns are well formed
		if matches {
			return true
		}
	}
	return false
}
