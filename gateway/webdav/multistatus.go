package webdav

import (
	"bytes"
	"encoding/xml"
	"io"
	"net/http"
	"net/url"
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
