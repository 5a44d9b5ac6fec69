package exporter

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer"
)

// A disk may take several spellings for one name: FAT, and by default macOS and Windows, ignore
// case. So two names of the tree may be one file there, and a file may be listed under another
// spelling than the tree's.
//
// Inode numbers do not tell, since FUSE gives each spelling its own. What holds everywhere is
// that such a disk finds a name that it does not list. foldName only says which names are worth asking about.

// foldName normalizes a name, so that two names give the same result if some file system treats them as
// equal.
func foldName(name string) string {
	name = strings.TrimRight(name, ". ")
	if strings.IndexFunc(name, func(r rune) bool { return r >= utf8.RuneSelf }) < 0 {
		return strings.ToLower(name)
	}
	return norm.NFD.String(cases.Fold().String(strings.ToUpper(name)))
}

// siblingNames are the names that an export has accepted in one directory.
type siblingNames struct {
	path   string
	byFold map[string][]string
	listed map[string]bool // the names in the local directory when it was last listed
}

// maxSpellings bounds with how many similar names, such as those in another case, a name is
// compared. A disk that has accepted so many tells them all apart.
const maxSpellings = 16

// allWrites is the capacity of the semaphore that counts queued files. Acquiring all of it waits until they are
// written.
const allWrites = math.MaxInt32

// siblingsOf returns the names that the export has accepted so far in a node's directory.
func (ex *exporter) siblingsOf(node *Node) *siblingNames {
	path := parentPath(node.Path)
	for len(ex.siblings) > 0 {
		last := ex.siblings[len(ex.siblings)-1]
		if last.path == path {
			return last
		}
		if _, inside := relativePath(path, last.path); inside {
			break
		}
		ex.siblings = ex.siblings[:len(ex.siblings)-1]
	}
	s := &siblingNames{path: path, byFold: make(map[string][]string)}
	ex.siblings = append(ex.siblings, s)
	return s
}

// claimName reserves a node's name in its directory, unless the local file system treats it as
// equal to an earlier name.
func (ex *exporter) claimName(ctx context.Context, in *openDir, node *Node) error {
	if err := system.CheckName(node.Name); err != nil {
		return fmt.Errorf("%w; get it under another name", err)
	}
	if err := ex.checkShortName(ctx, in, node); err != nil {
		return err
	}
	s, key := ex.siblingsOf(node), foldName(node.Name)
	if len(s.byFold[key]) > 0 {
		if err := ex.awaitWrites(ctx); err != nil {
			return err
		}
		if err := s.checkCollision(in, node.Name); err != nil {
			return err
		}
	}
	if len(s.byFold[key]) < maxSpellings {
		s.byFold[key] = append(s.byFold[key], node.Name)
	}
	return nil
}

// awaitWrites waits until all queued files are on the disk.
func (ex *exporter) awaitWrites(ctx context.Context) error {
	if err := ex.writing.Acquire(ctx, allWrites); err != nil {
		return err
	}
	ex.writing.Release(allWrites)
	return nil
}

// looksLikeShortName reports whether a name has the form of those that Windows and FAT give to long ones, such as PROGRA~1.
func looksLikeShortName(name string) bool {
	stem, extension, _ := strings.Cut(name, ".")
	return len(stem) <= 8 && len(extension) <= 3 && strings.Contains(strings.Trim(stem, "~"), "~")
}

// checkShortName returns an error if a name is another file's short name on Windows or FAT, such as
// PROGRA~1.
func (ex *exporter) checkShortName(ctx context.Context, in *openDir, node *Node) error {
	if !looksLikeShortName(node.Name) {
		return nil
	}
	if err := ex.awaitWrites(ctx); err != nil || !in.has(node.Name) {
		return err
	}
	s := ex.siblingsOf(node)
	if s.listed[node.Name] {
		return nil
	}
	names, err := in.names()
	s.listed = setOf(names)
	if err != nil || slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, node.Name) }) {
		return err
	}
	return errors.New("this disk takes its name for the short name of another file; export it to another place")
}

// checkCollision returns an error if the local file system treats a name as equal to one that the
// export has already used in the directory.
func (s *siblingNames) checkCollision(in *openDir, name string) error {
	for _, rival := range s.byFold[foldName(name)] {
		if rival == name || !in.has(name) || !in.has(rival) || s.listed[name] && s.listed[rival] {
			continue
		}
		names, err := in.names()
		if err != nil {
			return err
		}
		s.listed = setOf(names)
		if !s.listed[name] || !s.listed[rival] {
			return fmt.Errorf("this disk takes its name for %q, which is exported instead; export it to another place", rival)
		}
	}
	return nil
}

func setOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

var errUnknownSpelling = errors.New("the disk lists one of its files under another name; nothing in it is removed")

// otherSpellings returns the tree's names for those that a directory lists in another spelling.
func otherSpellings(in *openDir, listed []string, known map[string]bool) (map[string]string, error) {
	isListed := setOf(listed)
	hidden := make(map[string]string) // names that the disk finds but does not list, by their folded form
	for name := range known {
		if !isListed[name] && in.has(name) {
			hidden[foldName(name)] = name
		}
	}
	if len(hidden) == 0 {
		return nil, nil
	}
	spellings := make(map[string]string)
	explained := make(map[string]bool)
	for _, name := range listed {
		stored, found := hidden[foldName(name)]
		if found {
			explained[stored] = true
		}
		if found && !known[name] {
			spellings[name] = stored
		}
	}
	if len(explained) < len(hidden) {
		return nil, errUnknownSpelling
	}
	return spellings, nil
}

// renameToStoredSpelling gives a local file the spelling that the tree has. If the disk refuses, the file is
// there all the same.
func (p *pruner) renameToStoredSpelling(in *openDir, directory, listed, stored string) {
	if !p.Options.DryRun && in.root.Rename(listed, stored) != nil {
		return
	}
	p.Changed(transfer.Change{Action: transfer.ActionMoved, From: joinBelow(directory, listed), Path: joinBelow(directory, stored)})
}
