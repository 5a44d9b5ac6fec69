package webdav

import (
	"cmp"
	"errors"
	"net/http"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
)

// lookupFunc returns the node at a path of the database.
type lookupFunc func(path string) (stardust.Record, error)

// condition is a precondition from a request's header, such as If-Match. It is evaluated when the
// request arrives, and again within its commit. The protocol's library supports conditions only for
// reads.
type condition func(lookupFunc) bool

// errPrecondition says that a file is not as the client knows it.
var errPrecondition = errors.New("the file does not satisfy If-Match, If-None-Match or If-Unmodified-Since: read it again")

// checkConditions returns a conflict unless all conditions of the request hold.
func (f *fileSystem) checkConditions(look lookupFunc) error {
	for _, holds := range f.conditions {
		if !holds(look) {
			return &stardust.Error{Status: stardust.StatusConflict, Code: stardust.CodeStaleRevision, Op: "webdav", Message: "a condition of the request does not hold: read the file again"}
		}
	}
	return nil
}

// commit makes edits one revision, if the conditions of the request hold then. Only the first commit
// of a request depends on them, since it may itself make them false.
func (f *fileSystem) commit(edit func(*stardust.Batch) error) (result stardust.BatchResult, _ error) {
	b := f.tree.NewBatch(&stardust.BatchOptions{Separable: true})
	defer func() { _ = b.Close() }() // this Close cannot fail

	err := f.checkConditions(func(path string) (stardust.Record, error) {
		found, err := b.Stat(path)
		return found.Record, err
	})
	err = cmp.Or(b.Err(), err) // a read that failed says nothing of a condition
	if err == nil {
		err = edit(b)
	}
	if err == nil {
		result, err = b.Commit()
	}
	if err == nil {
		f.conditions = nil
	}
	failed, ok := errors.AsType[*stardust.EditError](err)
	if ok {
		err = failed.Err
	}
	return result, err
}

// addPreconditions adds the condition of If-Match, If-None-Match and If-Unmodified-Since, if it holds now.
func (f *fileSystem) addPreconditions(r *http.Request, name string) error {
	match, none := r.Header.Get("If-Match"), r.Header.Get("If-None-Match")
	since, _ := http.ParseTime(r.Header.Get("If-Unmodified-Since")) // an invalid date is ignored
	if isReadMethod(r.Method) || match == "" && none == "" && since.IsZero() {
		return nil
	}
	first, err := f.resolve(name)
	if err != nil && !errors.Is(err, stardust.StatusNotFound) {
		return f.pathError("condition", name, err)
	}
	dated := err == nil && match == "" && !since.IsZero()
	if dated {
		about, err := f.info(f.tree, first)
		if err != nil {
			return err
		}
		if about.ModTime().Unix() > since.Unix() {
			return errPrecondition
		}
	}
	holds := func(look lookupFunc) bool {
		record, err := look(f.grant.Path(name))
		if err != nil {
			return match == "" && !dated
		}
		// The move of a directory can bring another file of the same revision.
		modified := dated && (record.Revision != first.Revision || record.Entity != first.Entity)
		return !modified && (match == "" || listsETag(match, record)) && !listsETag(none, record)
	}
	if !holds(resolverOf(f.tree)) {
		return errPrecondition
	}
	f.conditions = append(f.conditions, holds)
	return nil
}

// listsETag reports whether a list of entity tags includes the file's tag.
func listsETag(tags string, record stardust.Record) bool {
	etag := etagOf(record)
	for tag := range strings.SplitSeq(tags, ",") {
		if tag = strings.TrimSpace(tag); tag == "*" || tag == etag {
			return true
		}
	}
	return false
}

// ifList is a list of the header If (RFC 4918, section 10.4). It holds if all of its terms do, and
// the header holds if any list does.
type ifList struct {
	resource string // the URL that the list applies to; empty for the request's own
	terms    []ifTerm
}

// ifTerm names either a lock's token or an entity tag.
type ifTerm struct {
	not         bool
	token, etag string
}

var errIfHeader = errors.New(`the header If must have lists such as (<lock token>) or <URL> (["entity tag"])`)

// parseIf parses the header If. An empty header has no lists.
func parseIf(text string) (lists []ifList, err error) {
	p, resource := ifParser{text}, ""
	for !p.atEnd() {
		if url, ok := p.consumeBracketed("<", ">"); ok {
			resource = url
		}
		list := ifList{resource: resource}
		if !p.consume("(") {
			return nil, errIfHeader
		}
		for len(list.terms) == 0 || !p.consume(")") {
			term, ok := ifTerm{not: p.consume("Not")}, false
			term.token, ok = p.consumeBracketed("<", ">")
			if !ok {
				term.etag, ok = p.consumeBracketed("[", "]")
			}
			if !ok {
				return nil, errIfHeader
			}
			list.terms = append(list.terms, term)
		}
		lists = append(lists, list)
	}
	return lists, nil
}

// ifParser holds the unparsed rest of an If header. Its methods skip leading spaces.
type ifParser struct{ rest string }

func (p *ifParser) atEnd() bool {
	p.rest = strings.TrimLeft(p.rest, " \t")
	return p.rest == ""
}

func (p *ifParser) consume(word string) bool {
	if p.atEnd() || len(p.rest) < len(word) || !strings.EqualFold(p.rest[:len(word)], word) {
		return false
	}
	p.rest = p.rest[len(word):]
	return true
}

// consumeBracketed consumes and returns a text between two brackets. If there is none, it consumes nothing.
func (p *ifParser) consumeBracketed(opening, closing string) (string, bool) {
	q := *p
	if !q.consume(opening) {
		return "", false
	}
	text, rest, ok := strings.Cut(q.rest, closing)
	if text = strings.TrimSpace(text); !ok || text == "" {
		return "", false
	}
	p.rest = rest
	return text, true
}

// resolverOf returns the function by which a condition finds the node at a path of a tree.
func resolverOf(tree stardust.Tree) func(path string) (stardust.Record, error) {
	return func(path string) (stardust.Record, error) { return nodes.Resolve(tree, path) }
}
