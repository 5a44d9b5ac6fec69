package main

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// sourceList is the sources that a command line names.
type sourceList struct {
	into string
	// shared says that each source lies at its own path beneath into, as with --into.
	shared  bool
	sources []stardust.ImportSource
	err     error // why they cannot be imported
}

// oneSource is the list for DIR and PATH.
func oneSource(local, into string) *sourceList {
	source, err := stardust.SourceInto(into, local)
	return &sourceList{into: into, sources: []stardust.ImportSource{source}, err: err}
}

// sourcesUnder is the list for --into.
func sourcesUnder(into string, locals []string) *sourceList {
	sources, err := stardust.SourcesUnder(into, locals...)
	if errors.Is(err, stardust.StatusInvalidArgument) {
		err = ui.Usagef("%s", ui.Explain(err))
	}
	return &sourceList{into: into, shared: true, sources: sources, err: err}
}

// noteSecondSource speaks up if PATH names something local besides DIR, as when both were
// meant to be imported.
func noteSecondSource(e *env, dir, path string) {
	source, err := os.Stat(dir)
	other, missing := os.Stat(path)
	if err != nil || missing != nil || os.SameFile(source, other) || cleanPath(path) == "" {
		return
	}
	if full, err := filepath.Abs(dir); err == nil && filepath.Base(full) == filepath.Base(path) {
		return // it gets its own name
	}
	kind := "file"
	if other.IsDir() {
		kind = "directory"
	}
	e.Notice("%s is where %s goes in the database; the local %s %s is not imported; --into / imports both",
		ui.Quote(absolute(cleanPath(path))), ui.Quote(dir), kind, ui.Quote(path))
}

// openLocalDirectory opens a directory so that nothing outside it can be reached
// through it.
func openLocalDirectory(path string) (*os.Root, error) {
	info, err := os.Stat(path)
	if err == nil && !info.IsDir() {
		err = ui.About(path, errors.New("is not a directory; stardust put stores single files"))
	}
	if err != nil {
		return nil, err
	}
	return os.OpenRoot(path)
}
