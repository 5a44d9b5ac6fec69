package webdav

import (
	"errors"
	"strings"
)

// ifList is a list of the header If (RFC 4918, section 10.4). It holds if all of its terms do, and
// the header holds if any list does.
type ifList struct {
	resource string // the URL that it is about; empty for the request's own
	terms    []ifTerm
}

// ifTerm names either a lock's token or an entity tag.
type ifTerm struct {
	not         bool
	token, etag string
}

var errIfHeader = errors.New(`the header If must have lists such as (<lock token>) or <URL> (["entity tag"])`)

// parseIf parses that header. An empty one has no lists.
func parseIf(text string) (lists []ifList, err error) {
	p, resource := ifParser{text}, ""
	for !p.ends() {
		if url, ok := p.between("<", ">"); ok {
			resource = url
		}
		list := ifList{resource: resource}
		if !p.take("(") {
			return nil, errIfHeader
		}
		for len(list.terms) == 0 || !p.take(")") {
			term, ok := ifTerm{not: p.take("Not")}, false
			if term.token, ok = p.between("<", ">"); !ok {
				term.etag, ok = p.between("[", "]")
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

// ifParser has the rest of a header. Its methods pass over spaces first.
type ifParser struct{ rest string }

func (p *ifParser) ends() bool {
	p.rest = strings.TrimLeft(p.rest, " \t")
	return p.rest == ""
}

func (p *ifParser) take(word string) bool {
	if p.ends() || len(p.rest) < len(word) || !strings.EqualFold(p.rest[:len(word)], word) {
		return false
	}
	p.rest = p.rest[len(word):]
	return true
}

// between takes a text in brackets, or nothing.
func (p *ifParser) between(opening, closing string) (string, bool) {
	q := *p
	if !q.take(opening) {
		return "", false
	}
	text, rest, ok := strings.Cut(q.rest, closing)
	if text = strings.TrimSpace(text); !ok || text == "" {
		return "", false
	}
	p.rest = rest
	return text, true
}
