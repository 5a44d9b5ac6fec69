package s3

import (
	"errors"
	"slices"

	"github.com/stardustdb/stardust/gateway/s3/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// putCondition is what If-Match and If-None-Match ask of a write, as a Store checks it.
type putCondition struct {
	mode    objectstore.PutMode
	version objectstore.UpdateVersion
	// narrowed says that the client asked for less: the object is to stay as it was found.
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

// writeError turns a failed write into S3's answer: an update of a missing object gets
// NoSuchKey, and a write whose own condition may still hold is to be tried again.
func (x *exchange) writeError(err error, c putCondition) error {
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
