package webdav

import (
	"errors"
	"net/http"
	"strings"

	"github.com/stardustdb/stardust"
)

// condition is what If-Match, If-None-Match and If-Unmodified-Since ask of the file that a request changes.
// The protocol's library supports them only for reads.
type condition struct {
	path     string // in the database
	revision int64  // that the file must still have, when not zero
	entity   int64  // that it must be then: the move of a directory can bring another file of that revision
	absent   bool   // nothing may be there
}

// set reports whether anything is asked.
func (c condition) set() bool { return c.revision != 0 || c.absent }

// check refuses a record of the request's file that is not the one which the headers were compared with.
func (c condition) check(record stardust.Record) error {
	if c.revision == 0 || c.revision == record.Revision && c.entity == record.Entity {
		return nil
	}
	return &stardust.Error{Status: stardust.StatusConflict, Code: stardust.CodeStaleRevision, Op: "webdav", Message: errPrecondition.Error()}
}

// require makes the commit of a batch depend on the file's being the same, and unchanged.
func (c condition) require(b *stardust.Batch) error {
	if c.revision == 0 {
		return nil
	}
	found, err := b.Stat(c.path)
	if err != nil && !errors.Is(err, stardust.StatusNotFound) && !errors.Is(err, stardust.StatusInvalidArgument) {
		return err
	}
	return c.check(found.Record)
}

// errPrecondition says that a file is not as the client knows it.
var errPrecondition = errors.New("the file does not satisfy If-Match, If-None-Match or If-Unmodified-Since: read it again")

// condition reads the headers and compares them with the current file. The request's commit
// checks the condition again.
func (f *files) condition(r *http.Request, name string) (c condition, err error) {
	c.path = f.grant.Path(name)
	match, none := r.Header.Get("If-Match"), r.Header.Get("If-None-Match")
	since, _ := http.ParseTime(r.Header.Get("If-Unmodified-Since")) // one that is not valid is ignored
	if reads(r.Method) || match == "" && none == "" && since.IsZero() {
		return c, nil
	}
	record, err := f.resolve(name)
	absent := errors.Is(err, stardust.StatusNotFound)
	if err != nil && !absent {
		return c, f.fail("condition", name, err)
	}
	if match == "" && !absent && !since.IsZero() {
		about, err := f.info(f.tree, record)
		if err != nil {
			return c, err
		}
		if about.ModTime().Unix() > since.Unix() {
			return c, errPrecondition
		}
		c.revision, c.entity = record.Revision, record.Entity
	}
	switch {
	case match != "" && (absent || !names(match, record)), none != "" && !absent && names(none, record):
		return c, errPrecondition
	case match != "":
		c.revision, c.entity = record.Revision, record.Entity
	case strings.TrimSpace(none) == "*":
		c.absent = true
	}
	return c, nil
}

// names reports whether a list of entity tags includes the file's tag.
func names(tags string, record stardust.Record) bool {
	etag := tag(record)
	for tag := range strings.SplitSeq(tags, ",") {
		if tag = strings.TrimSpace(tag); tag == "*" || tag == etag {
			return true
		}
	}
	return false
}
