package rename

import (
	"bytes"
	"strconv"
	"strings"
)

type tokenKind uint8

const (
	plain       tokenKind = iota // text, or a tag that does not end
	opening                      // <a>
	closing                      // </a>
	empty                        // <a/>
	declaration                  // <?xml?>, <!-- -->
)

// token is a tag, or the text between two.
type token struct {
	kind tokenKind
	name string
	raw  []byte
}

// nextToken returns the first token of some bytes, and the rest.
func nextToken(data []byte) (t token, rest []byte) {
	if data[0] != '<' {
		end := bytes.IndexByte(data, '<')
		if end < 0 {
			end = len(data)
		}
		return token{raw: data[:end]}, data[end:]
	}
	end := bytes.IndexByte(data, '>')
	if end < 0 {
		return token{raw: data}, nil
	}
	t = token{kind: opening, raw: data[:end+1]}
	inside := data[1:end]
	switch {
	case bytes.HasPrefix(inside, []byte("?")), bytes.HasPrefix(inside, []byte("!")):
		t.kind = declaration
	case bytes.HasPrefix(inside, []byte("/")):
		t.kind, inside = closing, inside[1:]
	case bytes.HasSuffix(inside, []byte("/")):
		t.kind = empty
	}
	if space := bytes.IndexAny(inside, " \t\r\n/"); space >= 0 {
		inside = inside[:space]
	}
	t.name = string(inside)
	return t, data[end+1:]
}

// decodeEntity returns what the reference at the beginning of text stands for, and its length. An "&"
// that begins none stands for itself.
func decodeEntity(text string) (plain string, length int) {
	const longest = len("&#x0010FFFF;")
	name, _, ends := strings.Cut(text[1:min(len(text), longest)], ";")
	if !ends {
		return "&", 1
	}
	length = len(name) + 2
	switch name {
	case "amp":
		return "&", length
	case "lt":
		return "<", length
	case "gt":
		return ">", length
	case "quot":
		return `"`, length
	case "apos":
		return "'", length
	}
	digits, numeric := strings.CutPrefix(name, "#")
	base := 10
	if hex, isHex := strings.CutPrefix(digits, "x"); isHex {
		digits, base = hex, 16
	}
	code, err := strconv.ParseUint(digits, base, 21)
	if !numeric || err != nil {
		return "&", 1
	}
	return string(rune(code)), length
}

// unescape replaces the references in a text.
func unescape(text string) string {
	var b strings.Builder
	for {
		at := strings.IndexByte(text, '&')
		if at < 0 && b.Len() == 0 {
			return text
		}
		if at < 0 {
			return b.String() + text
		}
		plain, length := decodeEntity(text[at:])
		b.WriteString(text[:at])
		b.WriteString(plain)
		text = text[at+length:]
	}
}
