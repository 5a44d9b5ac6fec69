package slatedb

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bmatcuk/doublestar/v4"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/objectstore"
)

// DefaultIdleAfter is how long a database must be unused to be idle, unless a [Selection] says otherwise.
const DefaultIdleAfter = 5 * time.Minute

// Selection says which databases a [MultiPolicy] mirrors, and for how long.
type Selection struct {
	// Roots has names of databases, as in PolicyOptions.Root, and patterns; see [IsPattern]. A named database is
	// followed from the start, and is never idle. One that only matches a pattern is mirrored from the first call
	// for one of its manifests or compactions objects.
	Roots []string
	// IdleAfter is the time without a call after which a database is idle. An idle database is not polled, and
	// nothing is downloaded for it. Zero or less means [DefaultIdleAfter].
	IdleAfter time.Duration
	// EvictIdle evicts the SSTs of a database that becomes idle, except those that another database retains. It
	// also evicts the SSTs that an earlier mirror has left in the directory, if they are not used for IdleAfter.
	// The SSTs of a parent that is not selected stay while any of them is read.
	EvictIdle bool
	// Limit bounds the bytes of all copies and temporary files, without their .meta files; zero means no bound. It
	// needs a pattern. Named databases count, but keep their SSTs even beyond it. For the other databases:
	//
	//   - One is warmed in the background, from its first write or read of a compacted SST. It is not polled.
	//   - At the limit, the SSTs that a compaction has replaced go first. Then go those of the databases that are
	//     idle, or have had no such write or read for IdleAfter and at least 30 seconds.
	//   - Beyond that, an SST takes the room of SSTs that are read much less. Reads count for twice IdleAfter.
	//   - An SST without room is read from the store, and its database's [DatabaseStatus] has an error.
	Limit int64
}

// IsPattern reports whether one of Selection.Roots is a pattern, which is the case if it has a "*". A pattern is a
// glob as in mirror.Rule, such as "tenants/*". It is matched against a database's name and against its root.
func IsPattern(root string) bool { return strings.Contains(root, "*") }

func (s *Selection) hasPattern() bool { return slices.ContainsFunc(s.Roots, IsPattern) }

// Check returns an error that wraps objectstore.ErrInvalidOption if there is no root, a malformed pattern, or a
// Limit that is negative or has no pattern.
func (s *Selection) Check() error {
	if len(s.Roots) == 0 {
		return fmt.Errorf("%w: no root of a database is given", objectstore.ErrInvalidOption)
	}
	if s.Limit < 0 || s.Limit > 0 && !s.hasPattern() {
		return fmt.Errorf("%w: a limit must be positive, and needs a pattern among the roots", objectstore.ErrInvalidOption)
	}
	for _, root := range s.Roots {
		if IsPattern(root) && !doublestar.ValidatePattern(root) {
			return fmt.Errorf("%w: the pattern %q is malformed", objectstore.ErrInvalidOption, root)
		}
	}
	return nil
}

// Prefixes returns sorted prefixes under which all selected databases lie. No prefix begins with another.
func (s *Selection) Prefixes() []string {
	var all, prefixes []string
	for _, given := range s.Roots {
		folder := given
		if IsPattern(given) {
			literal := given[:strings.IndexAny(given, `*?[{\`)]
			folder = literal[:max(strings.LastIndexByte(literal, '/'), 0)]
		}
		for _, root := range slateformat.PossibleRoots(objectstore.Path(folder)) {
			all = append(all, string(slateformat.InRoot(root, "")))
		}
	}
	slices.Sort(all)
	for _, prefix := range all {
		if len(prefixes) == 0 || !strings.HasPrefix(prefix, prefixes[len(prefixes)-1]) {
			prefixes = append(prefixes, prefix)
		}
	}
	return prefixes
}

// matches reports whether a pattern selects the database at root.
func (s *Selection) matches(root objectstore.Path) bool {
	name := string(slateformat.Decode(root))
	return slices.ContainsFunc(s.Roots, func(pattern string) bool {
		return IsPattern(pattern) && (doublestar.MatchUnvalidated(pattern, name) || doublestar.MatchUnvalidated(pattern, string(root)))
	})
}
