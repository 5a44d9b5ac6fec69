package ui

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
)

// Printable returns s with escapes for everything that could move a cursor,
// change a color or break a line, and for bytes that are not UTF-8. Messages go
// through it.
func Printable(s string) string {
	if Plain(s) {
		return s
	}
	var b strings.Builder
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		if needsNoEscape(r, size) {
			b.WriteString(s[:size])
		} else {
			quoted := strconv.Quote(s[:size])
			b.WriteString(quoted[1 : len(quoted)-1])
		}
		s = s[size:]
	}
	return b.String()
}

// escapingWriter writes text for a terminal. It escapes what [Printable] does, except line feeds and tabs. Its escapes
// are those of JSON, so a document keeps its meaning. Each write must end with a whole character.
type escapingWriter struct{ out io.Writer }

// Write implements io.Writer.
func (e escapingWriter) Write(text []byte) (int, error) {
	escaped := make([]byte, 0, len(text))
	for rest := text; len(rest) > 0; {
		r, size := utf8.DecodeRune(rest)
		switch {
		case needsNoEscape(r, size), r == '\n', r == '\t':
			escaped = append(escaped, rest[:size]...)
		default:
			for _, unit := range utf16.AppendRune(nil, r) {
				escaped = fmt.Appendf(escaped, `\u%04x`, unit)
			}
		}
		rest = rest[size:]
	}
	_, err := e.out.Write(escaped)
	if err != nil {
		return 0, err
	}
	return len(text), nil
}

// Quote returns a name for a terminal: as it is if nothing about it is unclear,
// otherwise quoted with escapes.
func Quote(name string) string {
	if name != "" && Plain(name) && !strings.ContainsAny(name, `"\`) && strings.TrimSpace(name) == name {
		return name
	}
	return strconv.Quote(name)
}

// Plain reports whether a text has nothing that printable would escape.
func Plain(s string) bool {
	for i := 0; i < len(s); {
		r, size := utf8.DecodeRuneInString(s[i:])
		if !needsNoEscape(r, size) {
			return false
		}
		i += size
	}
	return true
}

func needsNoEscape(r rune, size int) bool {
	return (r != utf8.RuneError || size > 1) && strconv.IsPrint(r)
}

// Name returns a name or path for a listing: quoted on a terminal, as it is in a
// pipe, where programs read it.
func (t *Terminal) Name(s string) string {
	if t.OutTerminal {
		return Quote(s)
	}
	return s
}

// Command returns a command line of stardust for a message, which can be pasted into a shell. Each argument is one word.
// The caller redacts the credentials of a URL.
func Command(arguments ...string) string {
	words := []string{"stardust"}
	for _, argument := range arguments {
		words = append(words, ShellWord(argument))
	}
	return strings.Join(words, " ")
}

// ShellWord quotes a word for a shell. A word that [Printable] would change is written with the escapes of $'…',
// so that it still names the same thing in a message.
func ShellWord(word string) string {
	needsQuotes := func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("-_./=:,+@%", r)
	}
	switch {
	case !Plain(word):
		return "$'" + Printable(strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(word)) + "'"
	case word == "", strings.ContainsFunc(word, needsQuotes):
		return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	return word
}

// Size returns a size for a sentence, such as "1.2 MiB".
func Size(n int64) string {
	if n < 0 {
		return strconv.FormatInt(n, 10) + " B"
	}
	return humanize.IBytes(uint64(n))
}

// Plural returns "1 file" or "2 files".
func Plural(n int64, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// Files returns "1 file" or "2 files".
func Files(n int64) string { return Plural(n, "file", "files") }

// Directories returns "1 directory" or "2 directories".
func Directories(n int64) string { return Plural(n, "directory", "directories") }
