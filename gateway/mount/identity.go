//go:build linux

package mount

import (
	"sync/atomic"

	"github.com/stardustdb/stardust"
)

// identity is how the kernel and the database know a file. A file that a program makes
// is in the database only once it is committed, and keeps the number that it had
// before: programs would take a new number to mean a different file.
type identity struct {
	// number is the entity, or less than zero for a file that this mount made or numbered again.
	number int64
	// entity is zero until the file is in the database.
	entity atomic.Int64
	// content is that of which the kernel was last given the size for certain.
	content atomic.Pointer[stardust.Digest]
	// unlinked says that a program here has asked to take its name away.
	unlinked atomic.Bool
	// stale says that another node has taken the file's place. shared.mu guards it.
	stale bool
	// lasting says that the entity's own number is that of such a stale node.
	lasting bool
}

func newIdentity(entity int64) *identity {
	i := &identity{number: entity}
	i.entity.Store(entity)
	return i
}

// identityOf returns the identity of an entity.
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

// numberOf returns the number that the kernel knows an entity by.
func (v *view) numberOf(entity int64) int64 {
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

// forgotten notes that the kernel no longer knows a file.
func (v *view) forgotten(who *identity) {
	if who.number >= 0 || who.lasting {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if entity := who.entity.Load(); v.made[entity] == who {
		delete(v.made, entity)
	}
}
