package webdav

import (
	"encoding/xml"
	"errors"
	"io"
	"slices"
	"strings"
)

// wellFormed reports whether a property can appear in a response, which is one document
// for a whole directory: its value closes every element it opens and declares the
// prefixes that it uses. Whoever may write attributes can put anything there.
func wellFormed(name xml.Name, value string) bool {
	if name.Local == "" || strings.ContainsAny(name.Local, " \t\r\n/:<>&'\"=") {
		return false
	}
	d := xml.NewDecoder(strings.NewReader("<" + name.Local + ">" + value + "</" + name.Local + ">"))
	type element struct {
		name     xml.Name
		prefixes []string // that it declares
	}
	open := []element{{prefixes: []string{"", "xml"}}}
	known := func(prefix string) bool {
		return slices.ContainsFunc(open, func(e element) bool { return slices.Contains(e.prefixes, prefix) })
	}
	for ended := false; ; {
		token, err := d.RawToken()
		if err != nil {
			return errors.Is(err, io.EOF) && ended
		}
		if ended {
			return false // it closed its enclosing element and continued
		}
		switch token := token.(type) {
		case xml.StartElement:
			e := element{name: token.Name}
			for _, a := range token.Attr {
				if a.Name.Space == "xmlns" {
					e.prefixes = append(e.prefixes, a.Name.Local)
				}
			}
			open = append(open, e)
			if !known(token.Name.Space) || slices.ContainsFunc(token.Attr, func(a xml.Attr) bool { return a.Name.Space != "xmlns" && !known(a.Name.Space) }) {
				return false
			}
		case xml.EndElement:
			if token.Name != open[len(open)-1].name {
				return false
			}
			open = open[:len(open)-1]
			ended = len(open) == 1
		case xml.ProcInst, xml.Directive:
			return false
		}
	}
}
