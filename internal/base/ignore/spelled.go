package ignore

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/stardustdb/stardust/internal/base/parse"
)

// People write the names that they see, such as "Scans [raw]", and lines as other programs take them. In gitignore those
// match something else or nothing, so that an import stores a secret, or an export deletes the only copy of a file.

var (
	openBracket     = regexp.MustCompile(`\\.|\[`) // or an escaped character, which is to be passed over
	strayBackslash  = regexp.MustCompile(`(^|[^\\])(\\\\)*\\[\pL\d]`)
	trailingComment = regexp.MustCompile(`[^\\]\s#(\D|$)`) // "Take #2" is a name
	braces          = regexp.MustCompile(`(^|[^\\])\{[^{}]*,[^{}]*\}`)
	hashName        = regexp.MustCompile(`^#[\pL\d][^\s*]*$`)
)

// Exists reports whether there is something at a slash-separated path below the top directory.
type Exists func(path string) bool

// In returns the Exists of a local directory. If dir is empty, nothing exists.
func In(dir string) Exists {
	return func(below string) bool {
		below = filepath.FromSlash(strings.Trim(below, "/"))
		if dir == "" || !filepath.IsLocal(below) {
			return false
		}
		_, err := os.Lstat(filepath.Join(dir, below))
		return err == nil
	}
}

// AsSpelled returns the lines that stand for a pattern. Each name in it that exists stands for itself, and brackets
// also match themselves. An asterisk stays a wildcard, so that a stray file named *.key cannot turn that pattern off.
func AsSpelled(pattern string, exists Exists) []string {
	body, isNegated := strings.CutPrefix(pattern, "!")
	isComment := strings.HasPrefix(pattern, "#")
	// A comment that is one word matches only a name that begins with #, such as that of a NAS's recycle bin.
	if hashName.MatchString(pattern) || (isNegated || isComment) && !strings.Contains(pattern, "*") && exists(pattern) {
		return []string{`\` + escapeName(pattern)}
	}
	if isComment || !strings.ContainsAny(body, `[?\ `) {
		return []string{pattern}
	}
	names := strings.Split(body, "/")
	at := ""
	for i, name := range names {
		at = path.Join(at, name)
		if name != "" && (strings.Contains(name, "*") || !exists(at)) {
			break
		}
		names[i] = escapeName(name)
	}
	spelled := strings.TrimSuffix(pattern, body) + strings.Join(names, "/")
	withBrackets := openBracket.ReplaceAllStringFunc(spelled, func(s string) string { return `\` + strings.TrimPrefix(s, `\`) })
	return slices.Compact([]string{spelled, withBrackets})
}

// escapeName is Literal for the end of a pattern too, where gitignore drops spaces.
func escapeName(name string) string {
	trimmed := strings.TrimRight(name, " ")
	return Literal(trimmed) + strings.Repeat(`\ `, len(name)-len(trimmed))
}

// CheckLine refuses a pattern that gitignore would read in another way than it was probably meant. The error says what
// to write for either meaning. A typed pattern, unlike a line of a file, has been through a shell.
func CheckLine(line string, isTyped bool) error {
	text := trimSpaces(line)
	trimmed := strings.TrimSpace(text)
	if trimmed == "" || trimmed[0] == '#' && !isTyped {
		return nil
	}
	if err := new(Rules).Add(line); err != nil {
		return err
	}
	if strayBackslash.MatchString(text) {
		return fmt.Errorf("pattern %s: its backslash %w", text, &parse.AmbiguousError{One: "a separator (write /)", Other: `itself (write \\)`})
	}
	if braces.MatchString(text) {
		return fmt.Errorf(`pattern %s: braces are a part of the name; write a pattern for each choice, or \{ for such a name`, text)
	}
	if doubt := checkLineOfFile(text); doubt != nil && !isTyped {
		return fmt.Errorf("pattern %q: %w", text, doubt)
	}
	return nil
}

func checkLineOfFile(text string) error {
	body := strings.TrimPrefix(text, "!")
	first, _ := utf8.DecodeRuneInString(body)
	last, size := utf8.DecodeLastRuneInString(body)
	switch {
	case !utf8.ValidString(body):
		return errors.New("is not UTF-8, so it matches only names that are not; save the file as UTF-8, or write ? for such a byte")
	case unicode.IsSpace(first), unicode.IsSpace(last) && !strings.HasSuffix(body[:len(body)-size], `\`):
		return errors.New(`white space at its start or end is a part of the name; remove it, or write \ before it`)
	case trailingComment.MatchString(body):
		return errors.New(`a # within a line is a part of the name; put the comment on a line of its own, or write \#`)
	case strings.ContainsRune(`"'“‘`, first) && strings.ContainsAny(body[utf8.RuneLen(first):], `"'”’`):
		return errors.New(`quotes are a part of the name; remove them, or write \ before the first`)
	case strings.HasPrefix(text, "- "):
		return fmt.Errorf(`looks like a rule of rsync; write %q, or \- for such a name`, text[2:])
	case strings.HasPrefix(text, "+ "):
		return fmt.Errorf(`looks like a rule of rsync; write %q after the exclusion, or \+ for such a name`, "!"+text[2:])
	}
	return nil
}
