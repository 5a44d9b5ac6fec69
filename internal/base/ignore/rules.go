package ignore

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/bmatcuk/doublestar/v4"

	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/base/spelling"
	"github.com/stardustdb/stardust/internal/base/system"
)

// Rules say what an import leaves alone, by patterns in the form of gitignore.
// The last one that matches decides. Paths have local names, and patterns may have local or
// stored ones; see package localname. A nil *Rules matches nothing.
type Rules struct {
	rules []rule
	text  strings.Builder
	lines []string
}

// rule is one pattern.
type rule struct {
	pattern   string
	spelled   spelling.Text // the forms of pattern
	anywhere  bool          // matches names in any directory
	include   bool          // negated: matching paths are included again
	directory bool          // matches directories only
}

// Add adds a line of a gitignore file: a pattern, a comment, or nothing.
func (r *Rules) Add(line string) error {
	line = trimSpaces(strings.TrimSuffix(line, "\r"))
	if line == "" || line[0] == '#' {
		return nil
	}
	text := line
	var add rule
	if line, add.include = strings.CutPrefix(line, "!"); line == "" {
		return nil
	}
	line, add.directory = strings.CutSuffix(line, "/")
	add.anywhere = !strings.Contains(line, "/")
	line = strings.TrimPrefix(line, "/")
	if strings.HasSuffix(line, "**") && strings.HasSuffix(strings.TrimRight(line, "*"), "/") {
		line += "/*" // everything inside, and not the directory itself
	}
	if line == "" {
		return nil // "/" matches nothing
	}
	line, ok := translateBrackets(localname.Letters(localname.Unescape(line)))
	add.pattern = toDoublestar(line)
	if !ok || !doublestar.ValidatePattern(add.pattern) {
		return fmt.Errorf("pattern %q: is not well formed", text)
	}
	add.spelled = comparableForms(add.pattern)
	r.rules = append(r.rules, add)
	r.lines = append(r.lines, localname.Stored(text))
	fmt.Fprintf(&r.text, "%q\n", text)
	return nil
}

// OnlyPaths reports whether each pattern names one path: it begins at the top, and has no wildcard.
func (r *Rules) OnlyPaths() bool {
	escaped := strings.NewReplacer(`\\`, "", `\*`, "", `\?`, "", `\[`, "")
	for _, one := range r.rules {
		if one.anywhere || strings.ContainsAny(escaped.Replace(one.pattern), "*?[") {
			return false
		}
	}
	return true
}

// Read adds the lines of a gitignore file.
func (r *Rules) Read(from io.Reader) error {
	lines := bufio.NewScanner(from)
	for n := 1; lines.Scan(); n++ {
		if err := r.Add(lines.Text()); err != nil {
			return fmt.Errorf("line %d: %w", n, err)
		}
	}
	return lines.Err()
}

// trimSpaces removes the spaces at the end that have no backslash before them.
func trimSpaces(line string) string {
	for strings.HasSuffix(line, " ") {
		cut := line[:len(line)-1]
		if slashes := len(cut) - len(strings.TrimRight(cut, `\`)); slashes%2 == 1 {
			break
		}
		line = cut
	}
	return line
}

// toDoublestar turns a gitignore pattern, whose brackets are translated, into a doublestar
// pattern, part by part.
func toDoublestar(pattern string) string {
	parts := strings.Split(pattern, "/")
	for i, part := range parts {
		if strings.Trim(part, "*") == "" && len(part) > 1 {
			parts[i] = "**" // matches any number of path elements
			continue
		}
		parts[i] = translatePart(part)
	}
	return strings.Join(parts, "/")
}

// translatePart makes braces literal, collapses runs of asterisks, and keeps negated
// brackets from matching a slash.
func translatePart(part string) string {
	var out strings.Builder
	for i := 0; i < len(part); i++ {
		c := part[i]
		rest := part[i+1:]
		switch {
		case c == '\\' && rest != "":
			out.WriteString(part[i : i+2])
			i++
			continue
		case c == '*' && strings.HasPrefix(rest, "*"):
			continue
		case c == '[' && strings.HasPrefix(rest, "^"):
			out.WriteString("[^/")
			i++
			continue
		case c == '{', c == '}':
			out.WriteByte('\\')
		}
		out.WriteByte(c)
	}
	return out.String()
}

// Match reports whether a path is excluded, without considering its parent directories.
// A letter with an accent matches whether it is one code point or, as macOS often writes it, two.
// On Windows a letter matches in either case.
func (r *Rules) Match(path string, directory bool) bool {
	if r == nil {
		return false
	}
	spelled := comparableForms(localname.Letters(path))
	for i := range slices.Backward(r.rules) {
		rule := &r.rules[i]
		if rule.directory && !directory {
			continue
		}
		if rule.matches(spelled) {
			return !rule.include
		}
	}
	return false
}

// IsAnchored reports whether each pattern begins at the top, so that [Rules.LeadsTo] can rule directories out.
func (r *Rules) IsAnchored() bool {
	return !slices.ContainsFunc(r.rules, func(one rule) bool { return one.anywhere && !one.include })
}

// LeadsTo reports whether a path beneath a directory may match.
func (r *Rules) LeadsTo(directory string) bool {
	spelled := comparableForms(localname.Letters(directory))
	return slices.ContainsFunc(r.rules, func(one rule) bool { return !one.include && (one.anywhere || spelled.LeadsTo(one.spelled)) })
}

// comparableForms returns the forms in which a name is compared on this system.
func comparableForms(name string) spelling.Text { return spelling.Of(name, system.Windows) }

func (r *rule) matches(path spelling.Text) bool {
	if r.anywhere {
		path = path.Base()
	}
	return path.Matches(r.spelled)
}

// MatchAny reports whether a path or any of its parent directories is excluded.
func (r *Rules) MatchAny(path string, directory bool) bool {
	if r == nil {
		return false
	}
	for i := range len(path) {
		if path[i] == '/' && r.Match(path[:i], true) {
			return true
		}
	}
	return r.Match(path, directory)
}

// String returns the patterns, so that rules can be compared.
func (r *Rules) String() string {
	if r == nil {
		return ""
	}
	return r.text.String()
}
