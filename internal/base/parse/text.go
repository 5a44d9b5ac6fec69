package parse

import (
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ByteOrderMark is the byte order mark that some editors begin a file with, in UTF-8.
const ByteOrderMark = "\ufeff"

// Text returns the text of a file in UTF-8. A byte order mark, which it removes, can make the file UTF-16. Other bytes
// are returned as they are, valid or not, and so are line ends.
func Text(data []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data) // what cannot be decoded becomes U+FFFD
	return text
}

// Lines splits a text at LF, CR LF and CR. A line end at the end of the text starts no line.
func Lines(text string) []string {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	return strings.Split(strings.TrimSuffix(text, "\n"), "\n")
}
