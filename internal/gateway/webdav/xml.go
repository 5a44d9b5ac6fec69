package webdav

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/webdav"
)

const (
	davSpace = "DAV:"
	// multistatusBuffer is how many bytes of an answer are gathered before they are sent.
	multistatusBuffer = 32 << 10
)

// multistatus writes the answer to a PROPFIND. It does so by hand, since Windows' client
// wants a prefix for the namespace DAV:, and encoding/xml writes none.
type multistatus struct {
	w      http.ResponseWriter
	buffer bytes.Buffer
	begun  bool // something was sent, so it is too late for another status
}

// add describes one resource.
func (m *multistatus) add(href string, found, missing []webdav.Property) error {
	m.write("<D:response><D:href>", escape((&url.URL{Path: href}).EscapedPath()), "</D:href>")
	m.propstat(found, "200 OK")
	m.propstat(missing, "404 Not Found")
	m.write("</D:response>")
	if m.buffer.Len() < multistatusBuffer {
		return nil
	}
	return m.flush()
}

func (m *multistatus) propstat(properties []webdav.Property, status string) {
	if len(properties) == 0 {
		return
	}
	m.write("<D:propstat><D:prop>")
	for _, p := range properties {
		prefix := ""
		if p.XMLName.Space == davSpace {
			prefix = "D:"
		}
		m.write("<", prefix, p.XMLName.Local)
		if prefix == "" {
			m.write(` xmlns="`, escape(p.XMLName.Space), `"`)
		}
		if p.Lang != "" {
			m.write(` xml:lang="`, escape(p.Lang), `"`)
		}
		m.write(">", string(p.InnerXML), "</", prefix, p.XMLName.Local, ">")
	}
	m.write("</D:prop><D:status>HTTP/1.1 ", status, "</D:status></D:propstat>")
}

func (m *multistatus) write(texts ...string) {
	for _, text := range texts {
		m.buffer.WriteString(text)
	}
}

func (m *multistatus) flush() error {
	if !m.begun {
		m.begun = true
		m.w.Header().Set("Content-Type", "text/xml; charset=utf-8")
		m.w.WriteHeader(http.StatusMultiStatus)
		if _, err := io.WriteString(m.w, xml.Header+`<D:multistatus xmlns:D="DAV:">`); err != nil {
			return err
		}
	}
	_, err := m.buffer.WriteTo(m.w)
	return err
}

func (m *multistatus) close() error {
	m.write("</D:multistatus>")
	return m.flush()
}

// escape returns a text as XML holds it.
func escape(text string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(text)) // a Builder does not fail
	return b.String()
}

// isWellFormedProperty reports whether a property can appear in a response, which is one document
// for a whole directory: its value closes every element it opens and declares the
// prefixes that it uses. Whoever may write attributes can put anything there.
func isWellFormedProperty(name xml.Name, value string) bool {
	if name.Local == "" || strings.ContainsAny(name.Local, " \t\r\n/:<>&'\"=") {
		return false
	}
	d := xml.NewDecoder(strings.NewReader("<" + name.Local + ">" + value + "</" + name.Local + ">"))
	type element struct {
		name     xml.Name
		prefixes []string // the namespace prefixes that the element declares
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
			return false // the value closed its enclosing element and continued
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
