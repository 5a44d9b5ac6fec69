package seal

import (
	"cmp"
	"fmt"
	"sync"

	"golang.org/x/crypto/argon2"
)

// Cost holds the argon2id parameters, which set the cost of guessing a passphrase.
type Cost struct {
	Passes  uint32
	Memory  uint32 // in KiB
	Threads uint32
}

// DefaultCost is RFC 9106's second choice, for where 2 GiB would be too much: a tenth
// of a second of CPU time.
func DefaultCost() Cost { return Cost{Passes: 3, Memory: 64 << 10, Threads: 4} }

// Limits on the cost that a file may demand for opening it.
const (
	mostPasses  = 64
	mostMemory  = 1 << 20 // 1 GiB
	mostThreads = 64
	mostWork    = 16 << 20 // passes times memory
)

// check refuses costs that make no sense, or that somebody else's file must not
// impose on us.
func (c Cost) check() error {
	if c.Passes < 1 || c.Passes > mostPasses || c.Threads < 1 || c.Threads > mostThreads ||
		c.Memory < 8*c.Threads || c.Memory > mostMemory || uint64(c.Passes)*uint64(c.Memory) > mostWork {
		return fmt.Errorf("%w: its passphrase would take %d passes over %d KiB with %d threads", ErrSlot, c.Passes, c.Memory, c.Threads)
	}
	return nil
}

// Cache remembers the keys that were derived from passphrases. It may be used concurrently. A nil one remembers nothing.
type Cache struct {
	mu   sync.Mutex
	keys map[derivation][]byte
}

type derivation struct {
	passphrase string
	salt       [fieldSize]byte
	cost       Cost
}

// mostCached is after how many keys a Cache begins anew.
const mostCached = 1024

// key derives that of a slot.
func (c *Cache) key(passphrase string, s *Slot) []byte {
	of := derivation{passphrase, s.salt, s.cost()}
	c = cmp.Or(c, new(Cache))
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.keys == nil || len(c.keys) == mostCached {
		c.keys = make(map[derivation][]byte)
	}
	if c.keys[of] == nil {
		c.keys[of] = argon2.IDKey([]byte(passphrase), of.salt[:], of.cost.Passes, of.cost.Memory, uint8(of.cost.Threads), KeySize)
	}
	return c.keys[of]
}
