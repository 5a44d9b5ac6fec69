package batchlog

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/objectstore"
)

// The prefixes of the log's objects.
const (
	Prefix       = "log/"
	BundlePrefix = "bundles/"
)

// Path returns the name of batch n. Names sort as their numbers do.
func Path(n int64) objectstore.Path {
	return objectstore.Path(fmt.Sprintf("%s%020d", Prefix, n))
}

// Number returns the number of the batch at a path; ok is false for any other name.
func Number(p objectstore.Path) (n int64, ok bool) {
	digits, found := strings.CutPrefix(string(p), Prefix)
	if !found || len(digits) != 20 {
		return 0, false
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	return n, err == nil && n > 0
}

// Span is the batches of a bundle, both ends included.
type Span struct{ First, Last int64 }

// Path returns the name of the bundle.
func (s Span) Path() objectstore.Path {
	return objectstore.Path(fmt.Sprintf("%s%020d-%020d", BundlePrefix, s.First, s.Last))
}

// SpanOf returns the batches of the bundle at a path; ok is false for any other name.
func SpanOf(p objectstore.Path) (s Span, ok bool) {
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
