//go:build linux

package mount

import (
	"context"
	"errors"
	"maps"
	"sync/atomic"

	"github.com/stardustdb/stardust"
)

// identity is how the kernel and the database know a file. A file that a program makes
// is in the database only once it is committed, and keeps the number that it had
// before for as long as the mount runs: programs would take a new number to mean a different file.
type identity struct {
	// number is the entity, or less than zero for a file that this mount made or numbered again.
	number int64
	// creator is the program that has created the file on this mount, if any.
	creator process
	// entity is zero until the file is in the database.
	entity atomic.Int64
	// content is the digest of the last version whose size the kernel is known to have.
	content atomic.Pointer[stardust.Digest]
	// unlinked says that a program has asked this mount to remove or replace the file.
	unlinked atomic.Bool
	// stale says that another node has taken the file's place. mountState.mu guards it.
	stale bool
}

func newIdentity(entity int64) *identity {
	i := &identity{number: entity}
	i.entity.Store(entity)
	return i
}

// identityOf returns the identity by which the kernel and the database know an entity's file.
func (v *view) identityOf(entity int64) *identity {
	if v.live {
		v.mu.Lock()
		defer v.mu.Unlock()
		if who := v.made[entity]; who != nil {
			return who
		}
	}
	return newIdentity(entity)
}

// kernelNumberOf returns the number that the kernel knows an entity by.
func (v *view) kernelNumberOf(entity int64) int64 {
	if !v.live {
		return entity
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if who := v.made[entity]; who != nil {
		return who.number
	}
	return entity
}

// minSweep is the number of remembered identities and change times below which a sweep is not worth its reads.
const minSweep = 1024

// sweep forgets the identities of removed files and the change times of replaced versions, so that a mount remembers at
// most one of each for a file that exists. Any writer can remove a file, so it has to look each one up. It does that only
// when the entries have doubled, which keeps the cost for each entry constant. Only one goroutine may call it.
func (s *mountState) sweep(ctx context.Context) {
	s.mu.Lock()
	if len(s.made)+len(s.lateCommits) < max(minSweep, 2*s.sweptTo) {
		s.mu.Unlock()
		return
	}
	made, lateCommits := maps.Clone(s.made), maps.Clone(s.lateCommits)
	s.mu.Unlock()

	present := s.db.Tree().WithContext(ctx)
	maps.DeleteFunc(made, func(entity int64, _ *identity) bool {
		_, err := present.Get(entity)
		return !errors.Is(err, stardust.StatusNotFound)
	})
	maps.DeleteFunc(lateCommits, func(revision int64, late lateCommit) bool {
		record, err := present.Get(late.entity)
		return record.Revision <= revision && !errors.Is(err, stardust.StatusNotFound)
	})

	s.mu.Lock()
	defer s.mu.Unlock()
	for entity := range made {
		delete(s.made, entity)
	}
	for revision := range lateCommits {
		delete(s.lateCommits, revision)
	}
	s.sweptTo = len(s.made) + len(s.lateCommits)
}
