package mirror

import (
	"context"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// A scan checks some copies, its suspects, against a listing of the remote. It merges the two in the order of their
// paths, and holds one page of the listing at a time. To skip a long stretch without suspects, it starts a new listing.
// Not every store lists in byte order, so a suspect that the listing passes over may still exist.

// scanPage is how many objects a page of a listing has.
const scanPage = 1000

// compareFolder returns the suspects under a parent that the remote does not list as they are, also beside
// an error. Where listing is not allowed, all are returned.
func (s *scanner) compareFolder(ctx context.Context, parent string, suspects []suspect) ([]suspect, error) {
	if parent != "" {
		parent += "/"
	}
	doubted, rest, err := s.compare(ctx, objectstore.ListOptions{Prefix: parent}, suspects)
	if errors.Is(err, objectstore.ErrPermissionDenied) {
		return append(doubted, rest...), nil
	}
	return doubted, err
}

// compareAcrossFolders is compareFolder for the folder that has all suspects. After a failure it returns the
// rest, to be listed by their own folders: the remote may allow only those, or no offsets.
func (s *scanner) compareAcrossFolders(ctx context.Context, suspects []suspect) (doubted, rest []suspect) {
	prefix, last := string(suspects[0].path), string(suspects[len(suspects)-1].path)
	for !strings.HasPrefix(last, prefix) {
		prefix = prefix[:len(prefix)-1]
	}
	prefix = prefix[:strings.LastIndexByte(prefix, '/')+1]
	options := objectstore.ListOptions{Prefix: prefix, Extensions: objectstore.WithExtension(objectstore.Extensions{}, needsOffset{})}
	doubted, rest, _ = s.compare(ctx, options, suspects)
	return doubted, rest
}

// compare returns the suspects that are not listed as they are, and after an error those that it has not reached.
func (s *scanner) compare(ctx context.Context, options objectstore.ListOptions, suspects []suspect) (doubted, rest []suspect, err error) {
	note := func(x suspect, listed *objectstore.ObjectMeta) {
		x.listedOther = listed != nil && x.differsFrom(listed)
		if !s.m.noteListed(x, listed) {
			doubted = append(doubted, x)
		}
	}
	for len(suspects) > 0 && err == nil {
		suspects, err = s.listFrom(ctx, options, suspects, note)
	}
	return doubted, suspects, err
}

// noteListed reports whether a listing has a copy's version; listed is nil if it lacks the object. It
// sets the trust in the copy, so that reads need not wait for the scan's judgment.
func (m *Mirror) noteListed(x suspect, listed *objectstore.ObjectMeta) bool {
	switch {
	case listed == nil:
		m.local.Index.SetTrust(x.entry, local.Unconfirmed)
		return false
	case x.differsFrom(listed):
		m.local.Index.SetTrust(x.entry, local.Suspect)
		return false
	case m.local.Index.TrustOf(x.path) != local.Suspect: // only a HEAD ends that
		m.local.Index.SetTrust(x.entry, local.Trusted)
	}
	return true
}

// listFrom makes one list that begins at the first suspect, and notes those that it passes. It
// returns the others.
func (s *scanner) listFrom(ctx context.Context, options objectstore.ListOptions, suspects []suspect, note func(suspect, *objectstore.ObjectMeta)) ([]suspect, error) {
	next, count, others := 0, 0, 0
	options.Offset = justBefore(suspects[0].path)
	for object, err := range s.m.list(ctx, s.retry, options) {
		if err != nil {
			return suspects[next:], err
		}
		count++
		others++
		for ; next < len(suspects) && suspects[next].path < object.Path; next++ {
			others = 0
			note(suspects[next], nil)
		}
		if next < len(suspects) && suspects[next].path == object.Path {
			others = 0
			note(suspects[next], new(object))
			next++
		}
		if next == len(suspects) {
			return nil, nil
		}
		mayLeap := others >= scanPage
		if s.m.options.ScanAcrossFolders && !s.m.refusesOffsets.Load() {
			mayLeap = count%scanPage == 0 // the next page costs a call either way
		}
		if mayLeap && next > 0 && justBefore(suspects[next].path) > string(object.Path) {
			return suspects[next:], nil
		}
	}
	for _, x := range suspects[next:] {
		note(x, nil)
	}
	return nil, nil
}

// justBefore returns a string that sorts before a path, with few paths between.
func justBefore(path objectstore.Path) string {
	_, size := utf8.DecodeLastRuneInString(string(path))
	stem := string(path[:len(path)-size])
	if size == 1 {
		switch c := path[len(path)-1]; {
		case '0' < c && c <= '9', 'A' < c && c <= 'Z', 'a' < c && c <= 'z':
			return stem + string(rune(c-1))
		}
	}
	return stem
}
