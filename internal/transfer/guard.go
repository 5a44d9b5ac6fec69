package transfer

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/base/ignore"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// Guards refuse a deletion that looks like a mistake. Each guard is known by the code of its error.
type Guards struct {
	// Op is the operation that the errors name.
	Op string
	// AllowEmpty turns the guard against an empty source off.
	AllowEmpty bool
}

// GuardCodes returns the code of every guard.
func GuardCodes() []string {
	return []string{status.CodeEmptySource, status.CodeOtherHost, status.CodeSharedDirectory, status.CodeUnfinishedRun, status.CodeOwnDirectory}
}

// Object returns a guard's objection.
func (g *Guards) Object(code, format string, args ...any) error {
	return &status.Error{Status: status.Conflict, Op: g.Op, Code: code, Message: fmt.Sprintf(format, args...)}
}

// ObjectToEmpty is Object for a source without files. like names the mistake that it looks like.
func (g *Guards) ObjectToEmpty(source, like string) error {
	return &status.Error{
		Status: status.Conflict, Op: g.Op, Code: status.CodeEmptySource,
		Message: fmt.Sprintf("%s: is empty, like %s; nothing was removed. It has no file that is not excluded", source, like),
		Err:     errors.New("to remove everything, set the option allowEmpty (AllowEmpty in Go)"), // the command names its flag instead
	}
}

// NewRules parses the gitignore patterns of a transfer to or from a local directory, which may be empty. stored, if not nil,
// knows what the tree has there. The rules also leave out those of the database's own directories that lie beneath it.
func NewRules(patterns []string, local string, stored ignore.Exists, own []string) (*ignore.Rules, error) {
	return ParseRules(Lines(patterns, local, stored, own))
}

// Lines returns the lines that [NewRules] parses.
func Lines(patterns []string, local string, stored ignore.Exists, own []string) (lines []string) {
	exists := func(path string) bool { return ignore.In(local)(path) || stored != nil && stored(path) }
	for _, pattern := range patterns {
		lines = append(lines, ignore.AsSpelled(pattern, exists)...)
	}
	return append(lines, patternsFor(local, own)...)
}

// ParseRules parses the result of [Lines].
func ParseRules(lines []string) (*ignore.Rules, error) {
	rules := new(ignore.Rules)
	for _, line := range lines {
		if err := rules.Add(line); err != nil {
			return nil, &status.Error{Status: status.InvalidArgument, Message: fmt.Sprintf("Exclude: %v", err)}
		}
	}
	return rules, nil
}

// patternsFor returns a pattern for each directory that lies beneath a local one, which may be empty.
func patternsFor(top string, dirs []string) (lines []string) {
	for _, dir := range dirs {
		below, err := filepath.Rel(localfs.Resolved(top), localfs.Resolved(dir))
		if err == nil && top != "" && below != "." && filepath.IsLocal(below) {
			lines = append(lines, "/"+ignore.Literal(filepath.ToSlash(below)))
		}
	}
	return lines
}

// Selection says which files of a file system a transfer has to do with.
type Selection struct {
	// Exclude, when not nil, says what is left out.
	Exclude *ignore.Rules
	// OneDevice leaves out the contents of directories on other file systems.
	OneDevice bool
	// Owns reports whether a file is the database itself, which is left out.
	Owns func(fs.FileInfo) bool
}

// Empties reports whether making one file system equal to another removes files and leaves none.
func (s Selection) Empties(from, to fs.FS, deleteExcluded bool) bool {
	removed := s
	if deleteExcluded {
		removed.Exclude = nil
	}
	return !s.hasFiles(from) && removed.hasFiles(to)
}

// hasFiles reports whether a file system has a selected file or symbolic link. It stops at
// the first. What cannot be read counts as one.
func (s Selection) hasFiles(in fs.FS) (found bool) {
	var top uint64
	_ = fs.WalkDir(in, ".", func(path string, entry fs.DirEntry, err error) error { // the callback returns no error
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		switch {
		case err != nil:
		case path == ".":
			top = localfs.DeviceOf(info)
			return nil
		case info.IsDir() && (s.Exclude.Match(path, true) || s.OneDevice && localfs.DeviceOf(info) != top):
			return fs.SkipDir
		case info.Mode().Type()&^fs.ModeSymlink != 0, s.Exclude.Match(path, false), localfs.IsTemporary(info.Name()), s.Owns(info):
			return nil
		}
		found = true
		return fs.SkipAll
	})
	return found
}
