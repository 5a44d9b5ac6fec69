package ignore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/parse"
)

// Doubts about a pattern that callers tell from the others.
var (
	// ErrOutside says that a pattern leads out of the top directory, so that nothing in it can be meant.
	ErrOutside = errors.New("matches nothing")
	// ErrWhole says that a pattern names the top directory itself.
	ErrWhole = errors.New("name what is in it")
	// ErrAnchored says that a pattern matches a path below the top, and is also the full path of something else.
	ErrAnchored = errors.New("patterns start at that directory")
)

// wildcards are the characters that a pattern does not take literally.
const wildcards = `*?[\`

// Top is the directory at which patterns are anchored, in the ways that people name it.
type Top struct {
	Dir     string // the local directory, which need not exist
	Path    string // the directory in the database, without a leading slash
	Working string // the working directory
	Home    string // what ~ stands for, or empty
	// Stored, if not nil, reports whether the database has a path below Path.
	Stored func(path string) bool
}

// Patterns returns what to add to [Rules] for a line that may be written as a path, as in a
// shell: /home/ann/.ssh, ~/.ssh or ./.ssh, none of which excludes .ssh in gitignore. A typed
// line, unlike one from a file, may also start at the working directory or at Path.
//
// Where the line names something as it stands, it keeps that meaning. The error is a doubt: the line
// cannot match, or has two readings. The patterns are then what git makes of the line. [CheckLine] has further doubts.
func (t *Top) Patterns(line string, typed bool) (patterns []string, doubt error) {
	if typed {
		line = filepath.ToSlash(line) // on Windows, where no name has a backslash
	}
	text := trimSpaces(line)
	body, negated := strings.CutPrefix(text, "!")
	if body == "" || text[0] == '#' {
		return []string{line}, nil
	}
	if t.Home == "" && strings.HasPrefix(body, "~/") {
		return []string{line}, fmt.Errorf("pattern %s: this user has no home, so ~ is taken for a name; write the full path", text)
	}
	body, directory := strings.CutSuffix(body, "/")
	below, err := t.interpretAsPath(body, typed)
	patterns = []string{line}
	switch {
	case err != nil:
		return patterns, fmt.Errorf("pattern %s: %w", text, err)
	case below != "":
		patterns = append(patterns, anchoredPattern(below, negated, directory))
	case !negated && t.isAmbiguous(body):
		return patterns, fmt.Errorf("pattern %s: excludes %s, since %w (write .%s to say so)", text, filepath.Join(t.Dir, body), ErrAnchored, body)
	}
	return patterns, nil
}

// Has reports whether a line spells a path that exists, as a local path or below the top.
func (t *Top) Has(line string) bool {
	full, _ := t.fullPath(line, true)
	_, err := os.Lstat(filepath.FromSlash(full))
	return err == nil || In(t.Dir)(line) || t.Stored != nil && t.Stored(line)
}

// MeansInside reports whether an exclusion with a leading slash names nothing on the disk, but something below the top, as
// /.env does in a project's .gitignore.
func (t *Top) MeansInside(line string) bool {
	pattern := strings.TrimSuffix(trimSpaces(line), "/")
	return path.IsAbs(pattern) && namesSomething(t.Dir, pattern) && !namesSomething("/", pattern)
}

// namesSomething reports whether a pattern, up to its first **, matches anything below a directory.
func namesSomething(dir, pattern string) bool {
	start, _, _ := strings.Cut(pattern, "/**")
	found, _ := fs.Glob(os.DirFS(dir), strings.TrimPrefix(start, "/")) // a malformed pattern matches nothing
	return len(found) > 0 || In(dir)(pattern)
}

// Literal returns a path with its wildcards escaped.
func Literal(path string) string {
	return strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`).Replace(path)
}

// anchoredPattern returns the gitignore pattern for a path relative to the top directory.
func anchoredPattern(below string, negated, directory bool) string {
	pattern := "/" + below
	if directory {
		pattern += "/"
	}
	if negated {
		pattern = "!" + pattern
	}
	return pattern
}

// isAmbiguous reports whether a pattern names one thing below the top and another as a full path, as
// /tmp may in a home directory.
func (t *Top) isAmbiguous(pattern string) bool {
	if !path.IsAbs(pattern) || strings.ContainsAny(pattern, wildcards) {
		return false
	}
	outside, err := os.Lstat(pattern)
	if err != nil {
		return false
	}
	inside, err := os.Lstat(filepath.Join(t.Dir, pattern))
	return err == nil && !os.SameFile(outside, inside)
}

// interpretAsPath interprets a pattern as a path, and returns that path relative to the top directory. It
// returns "" if the pattern has only its gitignore meaning.
func (t *Top) interpretAsPath(pattern string, typed bool) (string, error) {
	clean := path.Clean(pattern)
	asWritten := strings.TrimPrefix(clean, "/") // what gitignore means, once the path is clean
	full, certain := t.fullPath(pattern, typed)
	below, inside := t.relativePath(full)
	if !inside && typed && t.Path != "" && path.IsAbs(pattern) {
		below, inside = strings.CutPrefix(clean, "/"+t.Path+"/")
		certain = false
	}
	switch {
	case inside && below == "" && typed && !t.hasLiteralPrefix(asWritten):
		return "", fmt.Errorf("is all of %s, which no pattern leaves out; %w", t.Dir, ErrWhole)
	case inside && below != "" && below != asWritten:
		written, meant := t.hasLiteralPrefix(asWritten), t.hasLiteralPrefix(below)
		if written && meant && certain {
			return "", &parse.AmbiguousError{One: t.describeInterpretation(below), Other: t.describeInterpretation(asWritten)}
		}
		if !written && (certain || meant) {
			return below, nil
		}
	case !inside && (clean == ".." || strings.HasPrefix(clean, "../") || strings.HasPrefix(pattern, "~/") && !t.hasLiteralPrefix(asWritten)):
		return "", fmt.Errorf("is outside %s, so it %w", t.Dir, ErrOutside)
	}
	if clean == pattern || asWritten == "" || asWritten == "." {
		return "", nil
	}
	return asWritten, nil
}

// describeInterpretation describes a path below the top, and a pattern that matches only that.
func (t *Top) describeInterpretation(below string) string {
	first, rest := []rune(below)[0], string([]rune(below)[1:])
	return fmt.Sprintf("%s (write /[%c]%s)", filepath.Join(t.Dir, below), first, rest)
}

// fullPath returns the local path that a shell would take a pattern for, or nothing. It is
// certain unless the pattern is a relative one such as a/b, which is just as usual in gitignore.
func (t *Top) fullPath(pattern string, typed bool) (full string, certain bool) {
	first, rest, slash := strings.Cut(pattern, "/")
	switch {
	case t.Home != "" && slash && slices.Contains([]string{"~", "$HOME", "${HOME}"}, first):
		return path.Join(filepath.ToSlash(t.Home), rest), true
	case path.IsAbs(pattern) || filepath.IsAbs(pattern):
		return path.Clean(pattern), true
	case typed && slash && t.Working != "":
		return path.Join(filepath.ToSlash(t.Working), pattern), first == "." || first == ".."
	}
	return "", false
}

// relativePath returns the rest of a full path, which may have wildcards, after the top directory.
func (t *Top) relativePath(full string) (rest string, inside bool) {
	if full == "" {
		return "", false
	}
	dir := t.Dir
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(t.Working, dir)
	}
	names := splitPath(full)
	rest, inside = t.trimTopNames(names, splitPath(filepath.ToSlash(filepath.Clean(dir))))
	if inside {
		return rest, true
	}
	top, err := os.Stat(dir)
	for i := 1; err == nil && i <= len(names); i++ { // either path may lead through a symlink
		var info os.FileInfo
		if info, err = os.Stat(strings.Join(names[:i], "/") + "/"); err == nil && os.SameFile(info, top) {
			return strings.Join(names[i:], "/"), true
		}
	}
	return "", false
}

func splitPath(full string) []string { return strings.Split(strings.TrimSuffix(full, "/"), "/") }

// trimTopNames returns the rest of a pattern's names, after those that match the path of the top
// directory. Wildcards may match, as in /home/*/.cache, unless the pattern also makes sense in
// gitignore, as /tmp/* does.
func (t *Top) trimTopNames(names, top []string) (rest string, inside bool) {
	wild := false
	for i, name := range top {
		if i < len(names) && sameName(names[i], name) {
			continue
		}
		if i < 2 || i >= len(names) || t.hasLiteralPrefix(names[1]) {
			return "", false
		}
		if wild = true; names[i] == "**" {
			top = top[:i]
			break
		}
		if match, _ := path.Match(names[i], name); !match {
			return "", false
		}
	}
	rest = strings.Join(names[len(top):], "/")
	return rest, !wild || strings.Trim(rest, "*/") != ""
}

// hasLiteralPrefix reports whether something below the top has the names that a pattern begins with, up to
// its first wildcard.
func (t *Top) hasLiteralPrefix(pattern string) bool {
	if i := strings.IndexAny(pattern, wildcards); i >= 0 {
		pattern = path.Dir(pattern[:i] + "x")
	}
	if !filepath.IsLocal(pattern) {
		return false
	}
	_, err := os.Lstat(filepath.Join(t.Dir, pattern))
	return err == nil || t.Stored != nil && t.Stored(pattern)
}
