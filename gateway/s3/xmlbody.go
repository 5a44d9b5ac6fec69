package s3

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"

	"github.com/stardustdb/stardust/internal/gateway/s3err"
)

const (
	// maxDocument bounds an XML body in bytes: 1000 keys of 1024 bytes, each
	// escaped at its worst, or 10,000 parts with a checksum each.
	maxDocument = 8 << 20
	// maxElements bounds the elements of a document: 10,000 parts with ten
	// elements each.
	maxElements = 120_000
	// maxUnreservedDocument is how long a body may be before its memory is charged to
	// Options.MaxBufferedBytes.
	maxUnreservedDocument = 64 << 10
)

func malformedXML(err error) *Failure { return s3err.MalformedXML.Wrap(err) }

// xmlChild is an element directly within the root of a document.
type xmlChild struct {
	decoder *xml.Decoder
	start   xml.StartElement
}

func (c xmlChild) name() string { return c.start.Name.Local }

// decode reads the element into a struct with encoding/xml's tags.
func (c xmlChild) decode(v any) error { return c.decoder.DecodeElement(v, &c.start) }

// text reads the element's text.
func (c xmlChild) text() (string, error) {
	var text string
	err := c.decode(&text)
	return text, err
}

func (c xmlChild) skip() error { return c.decoder.Skip() }

// parseDocument reads a hostile XML body to its end. The root element must have
// the given name; child is called for each element within it and must read or
// skip it. Namespaces and unknown attributes are ignored, as S3 ignores them.
// The memory that parsing itself takes is a small multiple of maxToken: what
// child keeps is the caller's to bound.
func parseDocument(r io.Reader, root string, child func(xmlChild) error) error {
	limited := &io.LimitedReader{R: r, N: maxDocument + 1}
	decoder := xml.NewDecoder(&xmlGuard{r: limited, elements: maxElements})
	err := decodeRoot(decoder, root, child)
	if limited.N <= 0 {
		return malformedXML(errors.New("document too long"))
	}
	var failure *Failure
	if err == nil || errors.As(err, &failure) {
		return err
	}
	return malformedXML(err)
}

// decodeRoot reads the root element and makes sure that nothing follows it.
func decodeRoot(decoder *xml.Decoder, root string, child func(xmlChild) error) error {
	inside, seen := false, false
	for {
		token, err := decoder.Token()
		if errors.Is(err, io.EOF) && seen {
			return nil
		}
		if err != nil {
			return err
		}
		switch t := token.(type) {
		case xml.StartElement:
			switch {
			case inside:
				err = child(xmlChild{decoder, t})
			case seen:
				err = errors.New("more than one root element")
			case t.Name.Local != root:
				err = errors.New("root element " + t.Name.Local)
			default:
				inside, seen = true, true
			}
			if err != nil {
				return err
			}
		case xml.EndElement:
			inside = false
		}
	}
}

const (
	// maxToken bounds a tag, with its attributes, and all text between two tags,
	// comments included. A key has at most 1024 bytes, which escapes can make
	// ten times as long.
	maxToken = 16 << 10
	// maxDepth bounds the nesting of elements.
	maxDepth = 10
)

// xmlGuard passes an XML document on and ends it with an error where it would
// cost its reader more memory than a small multiple of maxToken: encoding/xml
// holds a tag with all its attributes, a text, and the names of open elements.
// It need not recognize what is well-formed: what it misreads, encoding/xml refuses.
type xmlGuard struct {
	r        io.Reader
	elements int // how many more elements may begin

	state guardState
	token int    // bytes of the current tag, or since the latest one
	tail  []byte // the latest bytes of the current token, at most len("<![CDATA[")
	quote byte   // the open quote inside an attribute's value, or 0
	depth int
	err   error
}

type guardState int

const (
	inText guardState = iota
	afterAngle
	afterBang // "<!" and perhaps more
	inStartTag
	inEndTag
	inComment
	inCDATA
	inInstruction
)

var (
	errTooLarge  = errors.New("a tag or text is too long")
	errTooMany   = errors.New("too many elements, or nested too deep")
	errDirective = errors.New("a document type declaration")
)

// Read implements io.Reader.
func (g *xmlGuard) Read(p []byte) (int, error) {
	if g.err != nil {
		return 0, g.err
	}
	n, err := g.r.Read(p)
	for i, c := range p[:n] {
		if g.err = g.scanByte(c); g.err != nil {
			return i, g.err
		}
	}
	return n, err
}

// scanByte takes one more byte of the document.
func (g *xmlGuard) scanByte(c byte) error {
	if g.token++; g.token > maxToken {
		return errTooLarge
	}
	switch g.state {
	case inText:
		if c == '<' {
			g.state = afterAngle
		}
		return nil
	case afterAngle:
		return g.beginTag(c)
	case inStartTag:
		return g.scanStartTag(c)
	case inEndTag:
		if c == '>' {
			g.depth--
			g.state, g.token = inText, 0
		}
		return nil
	}
	g.tail = append(g.tail, c)
	switch g.state {
	case afterBang:
		switch rest := string(g.tail); {
		case rest == "--":
			g.enterState(inComment)
		case rest == "[CDATA[":
			g.enterState(inCDATA)
		case rest != "-" && !bytes.HasPrefix([]byte("[CDATA["), g.tail):
			return errDirective
		}
	case inComment:
		g.leaveStateAt("-->")
	case inCDATA:
		g.leaveStateAt("]]>")
	case inInstruction:
		g.leaveStateAt("?>")
	}
	return nil
}

// beginTag takes the byte after "<".
func (g *xmlGuard) beginTag(c byte) error {
	switch c {
	case '!':
		g.enterState(afterBang)
	case '?':
		g.enterState(inInstruction)
	case '/':
		g.enterState(inEndTag)
	default:
		if g.elements--; g.elements < 0 || g.depth == maxDepth {
			return errTooMany
		}
		g.enterState(inStartTag)
		g.token, g.quote = 1, 0
	}
	return nil
}

func (g *xmlGuard) scanStartTag(c byte) error {
	switch {
	case g.quote != 0:
		if c == g.quote {
			g.quote = 0
		}
	case c == '"', c == '\'':
		g.quote = c
	case c == '>':
		if !bytes.HasSuffix(g.tail, []byte("/")) {
			g.depth++
		}
		g.state, g.token = inText, 0
	}
	g.tail = append(g.tail[:0], c)
	return nil
}

func (g *xmlGuard) enterState(state guardState) { g.state, g.tail = state, g.tail[:0] }

// leaveStateAt ends a comment or the like where its end is read. The text around it
// goes on counting.
func (g *xmlGuard) leaveStateAt(end string) {
	if bytes.HasSuffix(g.tail, []byte(end)) {
		g.enterState(inText)
	} else if len(g.tail) > len(end) {
		g.tail = append(g.tail[:0], g.tail[len(g.tail)-len(end):]...)
	}
}
