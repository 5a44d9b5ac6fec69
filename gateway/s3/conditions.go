package s3

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// conditions are the preconditions of a read, by their values in headers.
type conditions struct {
	ifMatch, ifNoneMatch                 string
	ifModifiedSince, ifUnmodifiedSince   string
	hasIfMatch, hasIfNoneMatch, ofSource bool
}

func readConditions(h http.Header) conditions {
	match, noneMatch := h["If-Match"], h["If-None-Match"]
	return conditions{
		ifMatch: strings.Join(match, ","), hasIfMatch: len(match) > 0,
		ifNoneMatch: strings.Join(noneMatch, ","), hasIfNoneMatch: len(noneMatch) > 0,
		ifModifiedSince: h.Get("If-Modified-Since"), ifUnmodifiedSince: h.Get("If-Unmodified-Since"),
	}
}

// sourceConditions reads the conditions of a copy on its source.
func sourceConditions(header func(string) string) conditions {
	c := conditions{
		ifMatch: header("X-Amz-Copy-Source-If-Match"), ifNoneMatch: header("X-Amz-Copy-Source-If-None-Match"),
		ifModifiedSince: header("X-Amz-Copy-Source-If-Modified-Since"), ifUnmodifiedSince: header("X-Amz-Copy-Source-If-Unmodified-Since"),
		ofSource: true,
	}
	c.hasIfMatch, c.hasIfNoneMatch = c.ifMatch != "", c.ifNoneMatch != ""
	return c
}

// isEmpty reports whether there are no conditions.
func (c conditions) isEmpty() bool {
	return !c.hasIfMatch && !c.hasIfNoneMatch && c.ifModifiedSince == "" && c.ifUnmodifiedSince == ""
}

// apply sets the conditions in the options of a Store's Get, which knows their
// precedence (RFC 9110, section 13.2.2). Dates that are not valid are ignored,
// as that section says.
func (c conditions) apply(o *objectstore.GetOptions) error {
	if c.hasIfMatch {
		// If-Match compares strongly: a weak ETag matches nothing.
		o.IfMatch = strings.Join(objectstore.ParseETags(c.ifMatch, false), ",")
		if o.IfMatch == "" {
			return s3err.PreconditionFailed.New()
		}
	}
	if c.hasIfNoneMatch {
		o.IfNoneMatch = strings.Join(objectstore.ParseETags(c.ifNoneMatch, true), ",")
	}
	if t, ok := parseHTTPTime(c.ifModifiedSince); ok {
		o.IfModifiedSince = t
	}
	if t, ok := parseHTTPTime(c.ifUnmodifiedSince); ok {
		o.IfUnmodifiedSince = t
	}
	return nil
}

func parseHTTPTime(s string) (time.Time, bool) {
	if s == "" {
		return time.Time{}, false
	}
	t, err := http.ParseTime(s)
	if err != nil {
		t, err = time.Parse(time.RFC3339, s)
	}
	return t, err == nil
}

// parseRange parses a Range header. Like S3 it ignores several ranges and what
// it does not understand; then the whole object is sent.
func parseRange(header string) *objectstore.Range {
	spec, ok := strings.CutPrefix(header, "bytes=")
	if !ok {
		return nil
	}
	first, last, ok := strings.Cut(spec, "-")
	if !ok {
		return nil
	}
	start, okStart := parseDigits(first)
	end, okEnd := parseDigits(last)
	switch {
	case okStart && okEnd && start <= end:
		return objectstore.Bounded(start, end+1)
	case okStart && last == "":
		return objectstore.From(start)
	case first == "" && okEnd:
		return objectstore.Suffix(end)
	}
	return nil
}

// parseDigits parses a number of decimal digits alone. Values too large for any object
// are clamped, as ranges allow.
func parseDigits(s string) (int64, bool) {
	const great = 1 << 59 // ten times as much still fits
	if s == "" {
		return 0, false
	}
	var n int64
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return 0, false
		}
		n = min(n*10+int64(s[i]-'0'), great)
	}
	return n, true
}

// putCondition is what If-Match and If-None-Match ask of a write, as a Store checks it.
type putCondition struct {
	mode    objectstore.PutMode
	version objectstore.UpdateVersion
	// narrowed says that the client's condition was checked here, and replaced by one that the object stays as it was
	// found.
	narrowed bool
}

// putCondition reads the conditions of a write. A Store knows If-None-Match: * and If-Match
// with one ETag; other forms are compared here, with the object as it is.
func (x *exchange) putCondition() (putCondition, error) {
	c := readConditions(x.r.Header)
	match, none := objectstore.ParseETags(c.ifMatch, false), objectstore.ParseETags(c.ifNoneMatch, true)
	switch {
	case c.ifMatch == "" && c.ifNoneMatch == "":
		return putCondition{}, nil
	case c.ifMatch == "" && slices.Contains(none, "*"):
		return putCondition{mode: objectstore.Create}, nil
	case c.ifNoneMatch == "" && len(match) == 1 && match[0] != "*":
		return putCondition{mode: objectstore.Update, version: objectstore.UpdateVersion{ETag: match[0]}}, nil
	}
	current, err := x.statVersion("")
	if errors.Is(err, objectstore.ErrNotFound) && c.ifMatch == "" {
		return putCondition{mode: objectstore.Create, narrowed: true}, nil
	} else if err != nil {
		return putCondition{}, err
	}
	names := func(tag string) bool { return tag == "*" || objectstore.MatchETag(tag, current.Meta.ETag) }
	if c.ifMatch != "" && !slices.ContainsFunc(match, names) || slices.ContainsFunc(none, names) {
		return putCondition{}, s3err.PreconditionFailed.New()
	}
	return putCondition{objectstore.Update, objectstore.UpdateVersion{ETag: current.Meta.ETag}, true}, nil
}

// failureOfWrite turns a failed write into S3's answer: an update of a missing object gets
// NoSuchKey, and a write whose own condition may still hold is to be tried again.
func (x *exchange) failureOfWrite(err error, c putCondition) error {
	if asFailure(err).Row != s3err.PreconditionFailed {
		return err
	}
	if _, ofSource := errors.AsType[*Failure](err); c.narrowed && !ofSource {
		return s3err.ConditionalConflict.Wrap(err)
	}
	if c.mode == objectstore.Update && errors.Is(err, objectstore.ErrPrecondition) {
		if _, headErr := x.stat(); errors.Is(headErr, objectstore.ErrNotFound) {
			return s3err.NoSuchKey.Wrap(err)
		}
	}
	return err
}
