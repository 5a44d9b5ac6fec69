package tree

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path"

	"github.com/stardustdb/stardust/internal/catalog"
)

// maxPurgedPaths bounds the paths that one purge records.
const maxPurgedPaths = 1024

// purgeRecord is a value of [catalog.AttributePurged]. It tells which paths a purge took, without naming them.
// A replay or a repair needs that: its commits may have files of which the purge has left no other trace.
type purgeRecord struct {
	// Paths has, by pathKey, the revision that each purge followed. It leaves out those beneath another.
	Paths map[string]int64 `json:"paths"`
	// Unlisted is above the revision that any purge followed whose paths are not all here. If it is the
	// revision of an earlier record, that one has the rest.
	Unlisted int64 `json:"unlisted,omitempty"`
}

// pathKey returns what stands for a path, which begins with a slash.
func pathKey(at string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte("purged\x00"+at))) }

// PurgedPaths is a set of paths that were purged. It cannot list them.
type PurgedPaths struct {
	keys map[string]bool
	// Any says that there was a purge, and Unlisted that the set lacks some of the paths.
	Any, Unlisted bool
}

// PurgedSince returns the paths of the purges after a revision.
func PurgedSince(v *catalog.View, revision int64) (*PurgedPaths, error) {
	last, err := v.Note(catalog.AttributePurge)
	if err != nil {
		return nil, err
	}
	p := &PurgedPaths{keys: make(map[string]bool), Any: last.Revision > revision}
	unlisted := last.Revision
	err = v.NoteValues(catalog.AttributePurged, func(note *catalog.AttributeRow) bool {
		var record purgeRecord
		if note.Revision <= revision || json.Unmarshal(note.Value, &record) != nil {
			return false
		}
		if note.Revision == unlisted {
			unlisted = record.Unlisted
		}
		for key, after := range record.Paths {
			p.keys[key] = p.keys[key] || after >= revision
		}
		return true
	})
	p.Unlisted = unlisted > revision
	return p, err
}

// Add adds paths, which begin with a slash.
func (p *PurgedPaths) Add(paths ...string) {
	for _, at := range paths {
		p.keys[pathKey(at)] = true
	}
}

// Selection returns one that repeats the purges in another replica, with the paths that the set has by then.
func (p *PurgedPaths) Selection() *Selection {
	return &Selection{Match: func(at string, _ bool) bool { return p.keys[pathKey("/"+at)] }, All: true, Force: true}
}

// Covers reports whether a path, which begins with a slash, is in the set or beneath one that is.
func (p *PurgedPaths) Covers(at string) bool {
	for ; len(p.keys) > 0 && at != "/"; at = path.Dir(at) {
		if p.keys[pathKey(at)] {
			return true
		}
	}
	return false
}

// record returns the purge's own record.
func (p *Purge) record(v *catalog.View, of *Selection, found *notePurge) ([]byte, error) {
	last, err := v.Note(catalog.AttributePurge)
	if err != nil {
		return nil, err
	}
	record := purgeRecord{Paths: make(map[string]int64), Unlisted: last.Revision}
	_, taken := found.paths[of.Path]
	if of.Path != "" && !taken { // a replica may have it, although no revision here does
		record.Paths[pathKey(of.Path)] = p.after
	}
	for at, matches := range found.paths {
		_, withDirectory := found.paths[path.Dir(at)]
		if found.shared[at] && !matches {
			record.Unlisted = p.after + 1
			continue
		}
		if withDirectory {
			continue
		}
		record.Paths[pathKey(at)] = p.after
		sibling := path.Join(path.Dir(at), anyName)
		if found.match(sibling[1:], false) {
			record.Paths[pathKey(sibling)] = p.after
		}
	}
	if len(record.Paths) > maxPurgedPaths {
		record = purgeRecord{Unlisted: p.after + 1}
	}
	return json.Marshal(record)
}
