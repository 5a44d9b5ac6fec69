package batchlog

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/objectstore"
)

// The path prefixes of batches and of bundles.
const (
	Prefix       = "log/"
	BundlePrefix = "bundles/"
)

// Path returns the object path of batch n. Paths sort in the order of their numbers.
func Path(n int64) objectstore.Path {
	return objectstore.Path(fmt.Sprintf("%s%020d", Prefix, n))
}

// ParsePath returns the number of the batch at path p. ok is false if p is not a batch's path.
func ParsePath(p objectstore.Path) (n int64, ok bool) {
	digits, found := strings.CutPrefix(string(p), Prefix)
	if !found || len(digits) != 20 {
		return 0, false
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	return n, err == nil && n > 0
}

// Span is the range of batch numbers in a bundle, both ends included.
type Span struct{ First, Last int64 }

// Path returns the object path of the bundle with this range.
func (s Span) Path() objectstore.Path {
	return objectstore.Path(fmt.Sprintf("%s%020d-%020d", BundlePrefix, s.First, s.Last))
}

// ParseBundlePath returns the range of the bundle at path p. ok is false if p is not a bundle's path.
func ParseBundlePath(p objectstore.Path) (s Span, ok bool) {
	name, found := strings.CutPrefix(string(p), BundlePrefix)
	first, last, dash := strings.Cut(name, "-")
	if !found || !dash {
		return s, false
	}
	var errs [2]error
	s.First, errs[0] = strconv.ParseInt(first, 10, 64)
	s.Last, errs[1] = strconv.ParseInt(last, 10, 64)
	return s, errors.Join(errs[:]...) == nil && s.First > 0 && s.First < s.Last && s.Path() == p
}
