package storemount

import (
	"context"
	"iter"
	"strings"

	"github.com/stardustdb/stardust/objectstore"
)

// dirEntry is a file or directory directly beneath a prefix.
type dirEntry struct {
	name      string
	directory bool
	object    objectstore.ObjectMeta // only for a file
	// hidden says why the tree can't show what is there, and is empty otherwise.
	hidden string
}

// maxName is the longest name that Linux programs expect, in bytes.
const maxName = 255

// whyHidden says why a name can't be in a tree.
func whyHidden(name string) string {
	switch {
	case name == "":
		return "an empty segment"
	case name == "." || name == "..":
		return "the segment " + name
	case len(name) > maxName:
		return "a segment of more than 255 bytes"
	}
	return ""
}

// skipAfter is how many objects beneath one directory are passed over before a new
// list begins after them: a page of S3, which has arrived anyway.
const skipAfter = 1000

// listLevel yields what lies directly beneath a prefix, which is empty or ends in "/",
// each name once and in no order that callers may rely on. It needs memory for one
// page of the store's list, whatever the level's size. A yielded error ends it.
//
// Keys come in the order of their bytes, so "a" comes before "a.b" and both before
// "a/b": whether a directory has the name of an object shows only later. Objects wait
// for that; each waiting name is a prefix of the next.
func listLevel(ctx context.Context, store objectstore.Store, prefix string) iter.Seq2[dirEntry, error] {
	return func(yield func(dirEntry, error) bool) {
		l := levelLister{prefix: prefix, yield: yield}
		for offset, more := "", true; more && !l.ended; {
			offset, more = l.consumeList(store.List(ctx, &objectstore.ListOptions{Prefix: prefix, Offset: offset}))
		}
		for !l.ended && len(l.waiting) > 0 {
			l.yieldLastWaiting("")
		}
	}
}

// levelLister turns a store's flat list of keys into the entries of one directory.
type levelLister struct {
	prefix  string
	yield   func(dirEntry, error) bool
	ended   bool
	waiting []dirEntry
	inside  string // the directory whose objects come now
	within  bool   // inside is set
}

// consumeList reads one list from the store, up to its end or to where starting a new list is faster.
func (l *levelLister) consumeList(list iter.Seq2[objectstore.ObjectMeta, error]) (offset string, more bool) {
	passed := 0
	for meta, err := range list {
		if err != nil {
			l.yield(dirEntry{}, err)
			l.ended = true
			return "", false
		}
		name, _, deep := strings.Cut(string(meta.Path)[len(l.prefix):], "/")
		l.yieldReady(string(meta.Path)[len(l.prefix):])
		switch {
		case l.ended:
			return "", false
		case !deep && name == "":
			// The object that makes this level a directory.
		case !deep:
			l.waiting = append(l.waiting, dirEntry{name: name, object: meta, hidden: whyHidden(name)})
		case l.within && l.inside == name:
			// No key has a greater character than this one after the slash.
			beyond := l.prefix + name + "/\U0010FFFF"
			if passed++; passed >= skipAfter && string(meta.Path) < beyond {
				return beyond, true
			}
		default:
			l.inside, l.within, passed = name, true, 0
			l.send(dirEntry{name: name, directory: true, hidden: whyHidden(name)})
		}
	}
	return "", false
}

// yieldReady yields the objects that were held back because a directory might have the same name,
// once the key rest rules that out.
func (l *levelLister) yieldReady(rest string) {
	for !l.ended && len(l.waiting) > 0 {
		after, longer := strings.CutPrefix(rest, l.waiting[len(l.waiting)-1].name)
		if longer && after != "" && after[0] < '/' {
			return
		}
		taken := ""
		if longer && after != "" && after[0] == '/' {
			taken = "a directory has its name"
		}
		l.yieldLastWaiting(taken)
	}
}

// yieldLastWaiting yields the object that was added last.
func (l *levelLister) yieldLastWaiting(hidden string) {
	last := l.waiting[len(l.waiting)-1]
	l.waiting = l.waiting[:len(l.waiting)-1]
	if last.hidden == "" {
		last.hidden = hidden
	}
	l.send(last)
}

func (l *levelLister) send(e dirEntry) {
	if !l.ended && !l.yield(e, nil) {
		l.ended = true
	}
}

// findEntry returns the file or directory with a name directly beneath a prefix, usually in one request.
// It returns false if there is none.
func findEntry(ctx context.Context, store objectstore.Store, prefix, name string) (dirEntry, bool, error) {
	key := prefix + name
	found, ok := dirEntry{name: name}, false
	passed := 0
	for meta, err := range store.List(ctx, &objectstore.ListOptions{Prefix: key}) {
		if err != nil {
			return dirEntry{}, false, err
		}
		rest := string(meta.Path)[len(key):]
		switch {
		case rest == "":
			found.object, ok = meta, true
			continue
		case rest[0] == '/':
			return dirEntry{name: name, directory: true}, true, nil
		case rest[0] < '/':
			if passed++; passed < skipAfter {
				continue
			}
			directory, err := hasObjectWithPrefix(ctx, store, key+"/")
			if directory || err != nil {
				return dirEntry{name: name, directory: true}, directory, err
			}
		}
		break
	}
	return found, ok, nil
}

// hasObjectWithPrefix reports whether there is an object with a prefix.
func hasObjectWithPrefix(ctx context.Context, store objectstore.Store, prefix string) (bool, error) {
	for _, err := range store.List(ctx, &objectstore.ListOptions{Prefix: prefix}) {
		return err == nil, err
	}
	return false, nil
}
