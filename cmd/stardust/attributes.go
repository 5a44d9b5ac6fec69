package main

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/query"
)

// Attributes are typed as a document in DUST or JSON, or as the pairs NAME=VALUE that find --where takes. A word of DUST
// may contain "=", so some texts are both: as DUST, "owner=ada year=2026" gives the name "owner=ada" the value
// "year=2026". Such a text counts as pairs if its first name is unquoted and contains "=", unless it has other marks of a
// document.

var (
	// beginsWithPair matches a first name, which is quoted or a single word, and its "=".
	beginsWithPair = regexp.MustCompile(`^("(\\.|[^"\\])*"|'[^']*'|[^\s"=:{\[]+)\s*=([^=]|$)`)
	// beginsWithMember matches a first word that a colon follows, or a value that cannot be the rest of a text.
	beginsWithMember = regexp.MustCompile(`^[^\s"{\[]+(:\s|\s+(["{\[]|(true|false|null)(,|\s|$)))`)
)

// parseAttributes reads the attributes of put or the patch of patch. It warns if a document looks like mistyped pairs.
func parseAttributes(e *env, text []byte) (*stardust.Document, error) {
	if json.Valid(text) {
		return stardust.Parse(text, stardust.JSON)
	}
	document, errDUST := dust.Parse(text, dust.DUST)
	inner, hasBraces := withoutBraces(text)
	looksLikePairs := beginsWithPair.Match(inner) && utf8.Valid(text)
	if looksLikePairs && (errDUST != nil || isMisreadAsDUST(document, inner, hasBraces)) {
		pairs, err := query.ParseAssignments(string(inner))
		if err != nil {
			return nil, err
		}
		return stardust.Parse(dust.AppendJSON(nil, pairs), stardust.JSON)
	}
	for _, m := range document.Members() {
		isUnquotedPair := strings.Contains(m.Name, "=") && !bytes.Contains(text, []byte(m.Name+`"`))
		if looksLikePairs || isUnquotedPair {
			e.Warn("warning: this is read as DUST, in which %s is the name of an attribute and %s its value; to set pairs, write each as NAME=VALUE without spaces or braces",
				strconv.Quote(m.Name), dust.AppendJSON(nil, m.Value))
			break
		}
	}
	return stardust.Parse(text, stardust.DUST)
}

// withoutBraces returns a text without the braces and white space around it.
func withoutBraces(text []byte) (inner []byte, hasBraces bool) {
	text = bytes.TrimSpace(text)
	if bytes.HasPrefix(text, []byte("{")) && bytes.HasSuffix(text, []byte("}")) {
		return bytes.TrimSpace(text[1 : len(text)-1]), true
	}
	return text, false
}

// isMisreadAsDUST reports whether a text that begins with a pair, and is also a document, is meant as pairs.
func isMisreadAsDUST(document dust.Value, inner []byte, hasBraces bool) bool {
	members := document.Members()
	if len(members) == 0 { // a single word
		return true
	}
	if inner[0] == '"' || !strings.Contains(members[0].Name, "=") || beginsWithMember.Match(inner) {
		return false
	}
	second, _ := members[0].Value.Text()
	return !hasBraces || strings.Contains(second, "=")
}
