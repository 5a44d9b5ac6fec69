package follow

// The rules of this file are for a caller that compares two states, and must not depend on what a forget has left of
// the history between them.

import (
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/history/saves"
)

// Heir returns the entity that takes the place of a node which has left that place after a revision, or zero. old is the
// node at that revision, and path its path then. The heir's entity is above minEntity.
//
// The heir of a removed node is the next one of its kind in that place. A node that was only renamed has an heir if an
// editor has set it aside for a save. renamed is that node under its new name, and nil for a removed one.
func (f *Follower) Heir(old, renamed *stardust.Record, path string, since, minEntity int64) int64 {
	arrivals := slices.Concat(f.nodesArrivedAt(old.Parent, old.Name, since+1), f.nodesArrivedAt(0, path, since+1))
	if len(arrivals) == 0 {
		return 0
	}
	came := &arrivals[0].Record
	isSetAside := func() bool { return IsBackup(renamed, old) || f.Successor(old.Entity, since) == came.Entity }
	if came.Kind != old.Kind || came.Entity <= max(minEntity, old.Entity) || renamed != nil && !isSetAside() {
		return 0
	}
	return came.Entity
}

// FollowHeirs is [Follower.Follow], but a removed node without a successor goes on in its [Follower.Heir]. So it finds a
// file that was removed and stored again with other content, wherever that file was moved before or after.
func (f *Follower) FollowHeirs(entity, since int64) (present *stardust.Record) {
	for entity != 0 && f.Err == nil {
		present = f.NodeOrNil(f.now.Get(entity))
		next := f.Successor(entity, since)
		if next == 0 && present == nil {
			next = f.heirAfterRemoval(entity, since)
		}
		entity = next
	}
	return present
}

// heirAfterRemoval returns the heir of a removed node in that node's last place, or zero.
func (f *Follower) heirAfterRemoval(entity, minEntity int64) int64 {
	versions := f.versionsOf(entity)
	if len(versions) == 0 || !versions[len(versions)-1].Removed {
		return 0
	}
	last := &versions[len(versions)-1]
	path := f.PathOf(f.tree(f.db.KeptBefore(last.Until)), entity)
	return f.Heir(&last.Record, nil, path, last.Until-1, minEntity)
}

// IsBackup reports whether a file has the name of an editor's backup of the file old.
func IsBackup(file, old *stardust.Record) bool {
	return file.Kind == stardust.KindFile && file.Name != old.Name && saves.IsBackupName(file.Name, old.Name)
}

// IsEndForgotten reports whether a forget has taken the removal of a node, or the state just before. [Follower.Follow] can
// miss a save then.
func (f *Follower) IsEndForgotten(entity int64) bool {
	versions := f.versionsOf(entity)
	if versions == nil {
		return true
	}
	end := versions[len(versions)-1].Until
	_, errBefore := f.db.AsOf(max(end-1, 0))
	_, errAfter := f.db.AsOf(end)
	return reads.IsForgotten(errBefore) || reads.IsForgotten(errAfter)
}

// MatchByContent pairs removed files with new ones, as git finds renames. It returns the entity of each new file by that
// of the removed one. Two files match if no other has their content, or no other has their content and name. Empty files
// match none.
func MatchByContent(removed, added []*stardust.Record) map[int64]int64 {
	type key struct {
		digest stardust.Digest
		name   string
	}
	groups := make(map[key]*[2][]int64)
	for side, files := range [2][]*stardust.Record{removed, added} {
		for _, file := range files {
			for _, k := range []key{{file.Digest, ""}, {file.Digest, file.Name}} {
				if groups[k] == nil {
					groups[k] = new([2][]int64)
				}
				if file.Size > 0 {
					groups[k][side] = append(groups[k][side], file.Entity)
				}
			}
		}
	}
	matches := make(map[int64]int64)
	for _, group := range groups {
		if len(group[0]) == 1 && len(group[1]) == 1 {
			matches[group[0][0]] = group[1][0]
		}
	}
	return matches
}
