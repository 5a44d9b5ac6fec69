package mirror

import (
	"slices"
	"strings"

	"github.com/stardustdb/stardust/objectstore"
)

// Retention says which objects must be local. A mirror counts those that are not, and
// downloads them in the background, again and again, until they are.
type Retention struct {
	// Keeps reports whether an object must be local. It is called concurrently, and must be
	// cheap and not call the mirror.
	Keeps func(path objectstore.Path) bool
	// Prefixes are listed at Open and at the interval of the remote scan, to find such objects.
	// Without any, the mirror learns of them from the policy's fetches and from reads, and
	// one that the remote does not have stays missing as long as it is kept.
	Prefixes []string
}

// Warmth says how far a mirror is from having all objects of its [Retention].
type Warmth struct {
	// Listed says that the prefixes have been listed to their end, once at least.
	Listed bool
	// Missing objects are known to be kept and are not local. Failing are those of them whose
	// last download failed.
	Missing, Failing int
	// Err is why the last listing failed, or else the last download of a failing object.
	Err error
	// Unmirrorable objects are kept, but the remote refuses to give them: they are archived, say, or
	// encrypted with a customer's key. They are not Missing, and are tried again at the interval of
	// the scan. Refusal is the last such error. A retention without prefixes has none: an object
	// that its policy needs is failing instead.
	Unmirrorable int
	Refusal      error
}

// Retention returns what the policy keeps, for [Options].
func (k *KeepAll) Retention() *Retention {
	prefix := k.Prefix
	return &Retention{Keeps: func(path objectstore.Path) bool { return hasPrefix(path, prefix) }, Prefixes: []string{prefix}}
}

// Retention returns the objects whose reads the rules route to a local copy, for [Options].
func (r *Rules) Retention() *Retention {
	return &Retention{Keeps: r.keeps, Prefixes: r.prefixes()}
}

func (r *Rules) keeps(path objectstore.Path) bool { return r.find(path).Read != ReadRemote }

// prefixes returns prefixes of all that the rules keep, of which none begins with another.
func (r *Rules) prefixes() (prefixes []string) {
	var all []string
	for _, rule := range r.rules {
		literal := rule.Glob
		if i := strings.IndexAny(literal, `*?[{\`); i >= 0 {
			literal = literal[:i]
		}
		if len(rule.Prefix) > len(literal) {
			literal = rule.Prefix
		}
		if rule.Read != ReadRemote {
			all = append(all, literal)
		}
	}
	slices.Sort(all)
	for _, prefix := range all {
		if n := len(prefixes); n == 0 || !strings.HasPrefix(prefix, prefixes[n-1]) {
			prefixes = append(prefixes, prefix)
		}
	}
	return prefixes
}
