package tree

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"path"

	"github.com/stardustdb/stardust/internal/catalog"
)

// AttributePurged is the note with a [PurgeRecord]. Each purge writes it.
const AttributePurged = "stardust/purged"

// maxPurgedPaths bounds the paths in a PurgeRecord.
const maxPurgedPaths = 1024

// PurgeRecord tells which paths recent purges took, without naming them. A repair needs that: the
// commits that it brings back may have files of which the purge has left no other trace.
type PurgeRecord struct {
	// Paths has, by [PathKey], the revision that each purge followed. It leaves out those beneath another.
	Paths map[string]int64 `json:"paths"`
	// Unlisted is above the revision that any purge followed whose paths are not all there.
	Unlisted int64 `json:"unlisted,omitempty"`
}

// PathKey returns what stands for a path, which begins with a slash.
func PathKey(at string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte("purged\x00"+at))) }

// ParsePurgeRecord returns the record in a note, given the revision of the last purge. That is a later
// one than the note's if an earlier release made it.
func ParsePurgeRecord(note catalog.AttributeRow, lastPurge int64) (r PurgeRecord) {
	if json.Unmarshal(note.Value, &r) != nil || note.Revision != lastPurge {
		r.Unlisted = lastPurge
	}
	return r
}

// record returns the next value of AttributePurged. shared are the former paths that a node which stays has had too.
func (p *Purge) record(v *catalog.View, matches, shared map[string]bool) ([]byte, error) {
	after := p.after
	next := PurgeRecord{Paths: make(map[string]int64)}
	for _, at := range p.Paths {
		_, withDirectory := matches[path.Dir(at)]
		if shared[at] && !matches[at] {
			next.Unlisted = after + 1
		} else if !withDirectory {
			next.Paths[PathKey(at)] = after
		}
	}
	if len(next.Paths) > maxPurgedPaths {
		return json.Marshal(PurgeRecord{Unlisted: after + 1})
	}
	last, err := v.Note(catalog.AttributePurge)
	if err != nil {
		return nil, err
	}
	note, err := v.Note(AttributePurged)
	if err != nil {
		return nil, err
	}
	earlier := ParsePurgeRecord(note, last.Revision)
	if len(earlier.Paths)+len(next.Paths) > maxPurgedPaths {
		earlier = PurgeRecord{Unlisted: last.Revision}
	}
	all := PurgeRecord{make(map[string]int64), max(earlier.Unlisted, next.Unlisted)}
	maps.Copy(all.Paths, earlier.Paths)
	maps.Copy(all.Paths, next.Paths)
	return json.Marshal(all)
}
