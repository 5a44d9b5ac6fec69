package main

import (
	"fmt"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// destination is where put and mv place things: into a directory, under the name that
// each thing has already, or under name if that is set.
type destination struct {
	directory string // its path
	entity    int64
	name      string
}

// findDestination decides, as cp and mv do, what a path means: things go into a
// directory that exists, and a path that ends in a slash or is for several must
// be one; anything else is the new name.
func findDestination(s *open.Session, raw string, several bool) (destination, error) {
	p := cleanPath(raw)
	mustHold := several || p == "" || strings.HasSuffix(raw, "/")
	r, err := s.Tree.Resolve(p)
	switch {
	case err == nil && isDirectory(r):
		return destination{directory: p, entity: r.Entity}, nil
	case err == nil && mustHold:
		return destination{}, ui.About(absolute(p), open.ErrNotDirectory)
	case err == nil || isMissing(err) && !mustHold:
		directory, name := splitPath(p)
		parent, err := directoryAt(s, directory)
		return destination{directory, parent.Entity, name}, err
	case isMissing(err):
		return destination{}, fmt.Errorf("the directory %s does not exist; stardust mkdir -p makes it", absolute(p))
	}
	return destination{}, err
}

// at returns the path that a thing called name gets.
func (d destination) at(name string) string {
	if d.name != "" {
		name = d.name
	}
	return join(d.directory, name)
}

// filled has the source that one command has last placed at each path.
type filled map[string]string

// add records that a source is now at a path, and warns if it has replaced another of the same command.
func (f filled) add(e *env, path, source string) {
	earlier, taken := f[path]
	if taken && earlier != source {
		e.Warn("warning: %s has replaced %s at %s, since they have the same name", ui.Quote(source), ui.Quote(earlier), absolute(path))
	}
	f[path] = source
}

// existing returns the record that has that name already, if any.
func (d destination) existing(s *open.Session, name string) (r stardust.Record, found bool, err error) {
	if d.name != "" {
		name = d.name
	}
	r, err = s.Tree.Lookup(d.entity, name)
	if isMissing(err) {
		return r, false, nil
	}
	return r, err == nil, err
}
