package mirror

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/bmatcuk/doublestar/v4"

	"github.com/stardustdb/stardust/objectstore"
)

// A Rule assigns routes to the paths that it matches. A path matches if it has the Prefix, has the Suffix, and
// matches the Glob. An empty Prefix, Suffix or Glob is ignored.
type Rule struct {
	// Prefix and Suffix are compared literally, without wildcards.
	Prefix, Suffix string
	// Glob matches whole paths: * within a segment, ** across segments,
	// ? one character, [a-z] a class, {a,b} alternatives.
	Glob string
	// Read, Write and Multipart are the routes for matching paths. The Observe routes are not allowed, since Rules
	// has no use for the observed data.
	Read      ReadRoute
	Write     WriteRoute
	Multipart MultipartRoute
}

// Keep returns a Rule that keeps local copies of the paths under prefix. It routes reads through the local copy,
// and writes to both the remote and the local disk.
func Keep(prefix string) Rule {
	return Rule{Prefix: prefix, Read: ReadThrough, Write: WriteMirror, Multipart: MultipartMirror}
}

// Rules is a Policy made of a list of rules. The first rule that matches a path applies. A path that matches no
// rule goes to the remote only. Create one with [NewRules].
type Rules struct {
	BasePolicy
	rules []Rule
}

// NewRules validates the rules, and returns them as a Policy. The error is an [InvalidConfig] that names the
// invalid rule.
func NewRules(rules ...Rule) (*Rules, error) {
	for i, rule := range rules {
		if err := rule.validate(); err != nil {
			return nil, &InvalidConfig{Message: fmt.Sprintf("rule %d of %d", i+1, len(rules)), Source: err}
		}
	}
	return &Rules{rules: append([]Rule(nil), rules...)}, nil
}

func (r Rule) validate() error {
	switch {
	case r.Glob != "" && !doublestar.ValidatePattern(r.Glob):
		return fmt.Errorf("glob %q is malformed", r.Glob)
	case r.Read == ReadObserve || r.Write == WriteObserve:
		return errors.New("a rule can't observe")
	case r.Read < ReadRemote || r.Read > ReadThrough:
		return fmt.Errorf("%v does not exist", r.Read)
	case r.Write < WriteRemote || r.Write > WriteMirror:
		return fmt.Errorf("%v does not exist", r.Write)
	case r.Multipart < MultipartRemote || r.Multipart > MultipartMirror:
		return fmt.Errorf("%v does not exist", r.Multipart)
	}
	return nil
}

func (r Rule) matches(path objectstore.Path) bool {
	return strings.HasPrefix(string(path), r.Prefix) && strings.HasSuffix(string(path), r.Suffix) &&
		(r.Glob == "" || doublestar.MatchUnvalidated(r.Glob, string(path)))
}

// find returns the first rule that matches path. If none matches, it returns the zero Rule, which routes to the
// remote only.
func (r *Rules) find(path objectstore.Path) Rule {
	for _, rule := range r.rules {
		if rule.matches(path) {
			return rule
		}
	}
	return Rule{}
}

// ReadRoute implements Policy.
func (r *Rules) ReadRoute(path objectstore.Path, _ *objectstore.GetOptions) (ReadRoute, error) {
	return r.find(path).Read, nil
}

// PutRoute implements Policy.
func (r *Rules) PutRoute(path objectstore.Path, _ *objectstore.PutOptions) (WriteRoute, error) {
	return r.find(path).Write, nil
}

// MultipartRoute implements Policy.
func (r *Rules) MultipartRoute(path objectstore.Path, _ *objectstore.MultipartOptions) (MultipartRoute, error) {
	return r.find(path).Multipart, nil
}

func hasPrefix(path objectstore.Path, prefix string) bool {
	return strings.HasPrefix(string(path), prefix)
}

// isNilOrNotFound reports whether err is nil or matches objectstore.ErrNotFound.
func isNilOrNotFound(err error) bool { return err == nil || errors.Is(err, objectstore.ErrNotFound) }

// KeepAll is a Policy that keeps every object under a prefix. It downloads the remote's existing objects in the
// background, and skips those that fail. Meanwhile, reads download the objects that they need. The zero value keeps
// the whole remote.
type KeepAll struct {
	BasePolicy
	// Prefix is a plain string prefix of the paths to keep.
	Prefix string
	// WithoutWarming defers downloading each object until it is first read.
	WithoutWarming bool
}

// ReadRoute implements Policy.
func (k *KeepAll) ReadRoute(path objectstore.Path, _ *objectstore.GetOptions) (ReadRoute, error) {
	if !hasPrefix(path, k.Prefix) {
		return ReadRemote, nil
	}
	return ReadThrough, nil
}

// PutRoute implements Policy.
func (k *KeepAll) PutRoute(path objectstore.Path, _ *objectstore.PutOptions) (WriteRoute, error) {
	if !hasPrefix(path, k.Prefix) {
		return WriteRemote, nil
	}
	return WriteMirror, nil
}

// MultipartRoute implements Policy.
func (k *KeepAll) MultipartRoute(path objectstore.Path, _ *objectstore.MultipartOptions) (MultipartRoute, error) {
	if !hasPrefix(path, k.Prefix) {
		return MultipartRemote, nil
	}
	return MultipartMirror, nil
}

// Run implements Policy. It downloads the existing objects under k.Prefix, unless WithoutWarming is set, and then
// returns.
func (k *KeepAll) Run(ctx context.Context, mirror Handle) error {
	if k.WithoutWarming {
		return nil
	}
	return Warm(ctx, mirror, k.Prefix)
}
