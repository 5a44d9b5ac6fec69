package rename

import (
	"bytes"
	"encoding/xml"
	"net/url"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/objectstore"
)

// Names are the bucket, prefix and URL with which a document is rewritten for clients.
type Names struct {
	Bucket   string
	Prefix   string // removed from the keys in the document
	Location string // the URL of a completed upload
}

// Result is an edited document, and what was learned from it. Its keys lack the prefix.
type Result struct {
	Document []byte
	Root     string // the name of the outermost element
	// Latest are the latest versions that it lists. A delete marker has a negative size.
	Latest []objectstore.ObjectMeta
	// Failed are the keys for which it has an Error.
	Failed map[string]bool
	// HadPrefixItself says that an entry was left out whose key is the prefix.
	HadPrefixItself bool
}

// Document edits a listing, or the answer to a DeleteObjects or to a request about an upload. It leaves
// out entries whose keys are outside the prefix. Bytes that are not XML pass unchanged.
func Document(document []byte, names Names) Result {
	e := xmlEditor{
		Names: names, encoded: bytes.Contains(document, []byte("<EncodingType>url<")),
		Document: make([]byte, 0, len(document)),
	}
	for len(document) > 0 {
		var t token
		t, document = nextToken(document)
		e.handleToken(t)
	}
	return e.Result
}

// xmlEditor holds the state of [Document] while it rewrites an XML document. The children of the root
// are leaves, or entries with leaves of their own.
type xmlEditor struct {
	Names
	Result
	encoded bool // keys are percent-encoded

	depth  int
	leaf   string // the element that was opened last, until another tag comes
	textAt int    // where the text of leaf begins in Document
	entry  rootChild
}

// rootChild is a child of an XML document's root element, such as one object of a listing.
type rootChild struct {
	at      int // where the entry begins in Document
	object  objectstore.ObjectMeta
	latest  bool
	outside bool
}

func (e *xmlEditor) handleToken(t token) {
	switch t.kind {
	case opening:
		if e.depth == 0 {
			e.Root = t.name
		}
		if e.depth == 1 {
			e.entry = rootChild{at: len(e.Document), latest: t.name == "Contents"}
		}
		e.depth++
		e.Document = append(e.Document, t.raw...)
		e.leaf, e.textAt = t.name, len(e.Document)
	case closing:
		if e.leaf == t.name {
			e.editLeaf(string(e.Document[e.textAt:]))
		}
		e.leaf = ""
		e.depth--
		e.Document = append(e.Document, t.raw...)
		if e.depth == 1 {
			e.endEntry(t.name)
		}
	default:
		e.Document = append(e.Document, t.raw...)
	}
}

// editLeaf replaces or notes the text of the element that ends.
func (e *xmlEditor) editLeaf(text string) {
	switch e.depth {
	case 2:
		switch e.leaf {
		case "Name", "Bucket", "BucketName":
			e.replaceLeafText(escape(e.Bucket))
		case "Location":
			e.replaceLeafText(escape(e.Location))
		case "Key", "Prefix", "Marker", "NextMarker", "StartAfter", "KeyMarker", "NextKeyMarker":
			rest, _ := e.cutPrefix(text)
			e.replaceLeafText(rest)
		}
	case 3:
		switch object := &e.entry.object; e.leaf {
		case "Key", "Prefix":
			rest, inside := e.cutPrefix(text)
			e.replaceLeafText(rest)
			object.Path, e.entry.outside = objectstore.Path(e.decodeKey(rest)), !inside || rest == ""
			e.HadPrefixItself = e.HadPrefixItself || inside && rest == ""
		case "ETag":
			object.ETag = strings.Trim(unescape(text), `"`)
		case "Size":
			object.Size, _ = strconv.ParseInt(text, 10, 64) // the size is only a hint
		case "VersionId":
			object.Version = unescape(text)
		case "IsLatest":
			e.entry.latest = text == "true"
		}
	}
}

func (e *xmlEditor) replaceLeafText(text string) { e.Document = append(e.Document[:e.textAt], text...) }

func (e *xmlEditor) endEntry(name string) {
	object := e.entry.object
	switch {
	case e.entry.outside:
		e.Document = e.Document[:e.entry.at]
	case name == "Error":
		if e.Failed == nil {
			e.Failed = map[string]bool{}
		}
		e.Failed[string(object.Path)] = true
	case e.entry.latest && object.Path != "":
		if name == "DeleteMarker" {
			object.Size = -1
		}
		e.Latest = append(e.Latest, object)
	}
	e.entry = rootChild{at: len(e.Document)}
}

// cutPrefix returns a key as the document spells it, without the prefix, and whether it had that.
// Servers differ in what they percent-encode, and leave some elements out.
func (e *xmlEditor) cutPrefix(text string) (rest string, inside bool) {
	if e.encoded {
		if rest, inside := cutDecoded(text, e.Prefix, true); inside {
			return rest, true
		}
	}
	return cutDecoded(text, e.Prefix, false)
}

// cutDecoded removes the beginning of text that stands for prefix. If there is none, it returns "".
func cutDecoded(text, prefix string, encoded bool) (rest string, found bool) {
	for prefix != "" {
		if text == "" {
			return "", false
		}
		plain, length := text[:1], 1
		switch {
		case text[0] == '&':
			plain, length = decodeEntity(text)
		case encoded && text[0] == '+':
			plain = " "
		case encoded && text[0] == '%':
			length = min(3, len(text))
			plain, _ = url.QueryUnescape(text[:length])
		}
		prefix, found = strings.CutPrefix(prefix, plain)
		if !found || plain == "" {
			return "", false
		}
		text = text[length:]
	}
	return text, true
}

// decodeKey returns the key that a text stands for.
func (e *xmlEditor) decodeKey(text string) string {
	text = unescape(text)
	if decoded, err := url.QueryUnescape(text); e.encoded && err == nil {
		return decoded
	}
	return text
}

func escape(text string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(text)) // a Builder never fails
	return b.String()
}

// Append adds elements at the end of a document's root.
func Append(document, elements []byte) []byte {
	if len(elements) == 0 {
		return document
	}
	at := bytes.LastIndexByte(document, '<')
	if at < 0 {
		return document
	}
	last, _ := nextToken(document[at:])
	if last.kind == empty {
		opened := bytes.TrimSuffix(last.raw, []byte("/>"))
		return bytes.Join([][]byte{document[:at], opened, []byte(">"), elements, []byte("</" + last.name + ">")}, nil)
	}
	return bytes.Join([][]byte{document[:at], elements, document[at:]}, nil)
}

// IsProlog reports whether bytes are white space and whole XML declarations only.
func IsProlog(data []byte) bool {
	for len(data) > 0 {
		var t token
		t, data = nextToken(data)
		if t.kind != declaration && len(bytes.TrimSpace(t.raw)) > 0 {
			return false
		}
	}
	return true
}
