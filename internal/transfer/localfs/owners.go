package localfs

import (
	"os/user"
	"strconv"
	"sync"
	"unicode/utf8"

	"github.com/stardustdb/stardust/internal/base/attributes"
)

// maxOwnerName is the longest name of a user or group that is kept, in bytes.
const maxOwnerName = 256

// Owners knows names of users and groups, asking the system for each once. Its
// methods may be called concurrently.
type Owners struct {
	mu    sync.Mutex
	names map[ownerKey]string
	ids   map[ownerName]int64 // -1: there is none of that name
}

type ownerKey struct {
	id    uint32
	group bool
}

type ownerName struct {
	name  string
	group bool
}

// Owner returns the owner with these numbers and the names that the system has for them.
func (o *Owners) Owner(uid, gid uint32) *attributes.Owner {
	return &attributes.Owner{UID: uid, GID: gid, User: o.name(ownerKey{uid, false}), Group: o.name(ownerKey{gid, true})}
}

func (o *Owners) name(k ownerKey) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	name, known := o.names[k]
	if known {
		return name
	}
	id := strconv.FormatUint(uint64(k.id), 10)
	if k.group {
		if g, err := user.LookupGroupId(id); err == nil {
			name = g.Name
		}
	} else if u, err := user.LookupId(id); err == nil {
		name = u.Username
	}
	name = OwnersName(name)
	if o.names == nil {
		o.names = make(map[ownerKey]string)
	}
	o.names[k] = name
	return name
}

// OwnersName returns a name in a form that can be stored, or "".
func OwnersName(name string) string {
	if len(name) > maxOwnerName || !utf8.ValidString(name) {
		return ""
	}
	for i := range len(name) {
		if name[i] == 0 {
			return ""
		}
	}
	return name
}

// Numbers returns the numbers that an owner has on this system: those of its
// names, or, without such names here, the stored numbers.
func (o *Owners) Numbers(of *attributes.Owner) (uid, gid int) {
	return int(o.localID(ownerName{of.User, false}, of.UID)), int(o.localID(ownerName{of.Group, true}, of.GID))
}

func (o *Owners) localID(n ownerName, kept uint32) int64 {
	if id := o.lookup(n); id >= 0 {
		return id
	}
	return int64(kept)
}

// lookup returns the number that a name has on this system, or -1.
func (o *Owners) lookup(n ownerName) int64 {
	if n.name == "" {
		return -1
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	id, known := o.ids[n]
	if !known {
		id = -1
		text := ""
		if n.group {
			if g, err := user.LookupGroup(n.name); err == nil {
				text = g.Gid
			}
		} else if u, err := user.Lookup(n.name); err == nil {
			text = u.Uid
		}
		if number, err := strconv.ParseUint(text, 10, 32); err == nil {
			id = int64(number)
		}
		if o.ids == nil {
			o.ids = make(map[ownerName]int64)
		}
		o.ids[n] = id
	}
	return id
}

// Lookup returns the number of a user or group on this system, or -1.
func (o *Owners) Lookup(name string, group bool) int64 { return o.lookup(ownerName{name, group}) }
