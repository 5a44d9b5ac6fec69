package container

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"

	"github.com/stardustdb/stardust/internal/system"
)

// Only who may write a file can lock a byte of it exclusively. So such a lock can say where a
// writer accepts guests, and prove that a process may write.
const (
	addressBytes = lockBase + 3*nameBytes
	proofBytes   = lockBase + 4*nameBytes
)

// ErrNoGuests is the error of Announce on Windows. There a reader can lock exclusively, too, so a lock proves nothing.
var ErrNoGuests = errors.New("on Windows only one process at a time can write a database: it has no guests, and the option shared admits no other writer")

// Addresses is how many addresses there are, from zero on.
const Addresses = nameBytes

// Announce says at which address this writer accepts guests, until withdraw is called.
func (c *Container) Announce(address int64) (withdraw func(), err error) {
	if system.Windows {
		return nil, ErrNoGuests
	}
	return c.locks.borrow(addressBytes + address)
}

// Announced returns the address at which the file's writer accepts guests, if it does.
func (c *Container) Announced() (address int64, found bool) {
	at, found := c.locks.find(addressBytes, Addresses)
	return at - addressBytes, found
}

// AcceptsGuests reports whether the file at path has a writer that does.
func AcceptsGuests(path string) bool {
	return !system.Windows && peek(path, func(l *locks) bool {
		_, found := l.find(addressBytes, Addresses)
		return found
	})
}

// HasWriter reports whether somebody has the file at path open for writing.
func HasWriter(path string) bool {
	return peek(path, func(l *locks) bool {
		taken, err := l.taken(writerByte)
		return taken && err == nil
	})
}

// peek asks about the locks of a file, without its key. The answer is false if it cannot be opened.
func peek(path string, ask func(*locks) bool) bool {
	if !isRegular(path) {
		return false
	}
	l, err := openLocks(path)
	if err != nil {
		return false
	}
	answer := ask(l)
	return l.Close() == nil && answer
}

// Prove shows others, until end is called, that this process may write the file and has its key.
func (c *Container) Prove(challenge []byte) (end func(), err error) {
	return c.locks.borrow(c.proofByte(challenge))
}

// Proved reports whether another Container answers a challenge.
func (c *Container) Proved(challenge []byte) bool {
	_, found := c.locks.find(c.proofByte(challenge), 1)
	return found
}

func (c *Container) proofByte(challenge []byte) int64 {
	var key []byte
	if c.keys != nil {
		key = c.key.Proofs(c.identity)
	}
	mac := hmac.New(sha256.New, key)
	mac.Write(challenge)
	return proofBytes + int64(binary.BigEndian.Uint64(mac.Sum(nil))%uint64(nameBytes))
}

// borrow locks a byte exclusively for a while.
func (l *locks) borrow(at int64) (release func(), err error) {
	if err := l.Set(at, true); err != nil {
		return nil, err
	}
	return func() { l.Release(at) }, nil
}
