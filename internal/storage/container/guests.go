package container

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/base/system"
)

// Only who may write a file can lock a byte of it exclusively. So such a lock can say where a
// writer accepts guests, and prove that a process may write.
const proofBytes = lockBase + 4*nameBytes

// Rank says how far a process has asked to share a file. A holder admits the guests from some rank on.
type Rank int

// The ranks.
const (
	// RankAny is that of a program that has not asked. It may rely on having the file to itself.
	RankAny Rank = iota
	// RankCommand is that of a command.
	RankCommand
	// RankShared is that of a program with the option shared.
	RankShared
)

// addressBytes returns the range in which a holder announces that it admits a rank. Releases up to 39de5140
// know only the first.
func (r Rank) addressBytes() int64 {
	if r == RankAny {
		return lockBase + 3*nameBytes
	}
	return lockBase + (16+int64(r))*nameBytes
}

// ErrNoGuests is the error of Announce on Windows. There a reader can lock exclusively, too, so a lock proves nothing.
var ErrNoGuests = errors.New("on Windows only one process at a time can write a database: it has no guests, and the option shared admits no other writer")

// Addresses is how many addresses there are, from zero on.
const Addresses = nameBytes

// Announce says at which address this writer accepts guests from a rank on, until withdraw is called.
func (c *Container) Announce(address int64, admits Rank) (withdraw func(), err error) {
	if system.Windows {
		return nil, ErrNoGuests
	}
	withdrawFirst, err := c.locks.borrow(admits.addressBytes() + address)
	if err != nil || admits != RankAny {
		return withdrawFirst, err
	}
	withdrawSecond, err := c.locks.borrow(RankShared.addressBytes() + address) // see SharesJobs
	if err != nil {
		withdrawFirst()
		return nil, err
	}
	return func() {
		withdrawSecond()
		withdrawFirst()
	}, nil
}

// Announced returns the address at which the file's writer accepts guests of a rank, if it does.
func (c *Container) Announced(rank Rank) (address int64, admits Rank, found bool) {
	return c.locks.announced(rank)
}

func (l *locks) announced(rank Rank) (address int64, admits Rank, found bool) {
	for admits := range rank + 1 {
		at, found := l.find(admits.addressBytes(), Addresses)
		if found {
			return at - admits.addressBytes(), admits, true
		}
	}
	return 0, 0, false
}

// AcceptsGuests reports whether the file at path has a writer that accepts guests of a rank.
func AcceptsGuests(path string, rank Rank) bool {
	return !system.Windows && peek(path, func(l *locks) bool {
		_, _, found := l.announced(rank)
		return found
	})
}

// SocketPath returns the path of the socket at which a writer accepts guests from other namespaces. Its last name is short.
func (c *Container) SocketPath() string {
	const longest = 48
	dir, name := filepath.Split(c.path)
	if len(name) > longest {
		name = fmt.Sprintf("stardust-%.8x", sha256.Sum256([]byte(name)))
	}
	return dir + name + socketSuffix
}

// socketByte is shared by the guests that wait for that socket.
const socketByte = jobBytes

// AskForSocket asks the writer for that socket, until end is called.
func (c *Container) AskForSocket() (end func(), err error) {
	return func() { c.locks.Release(socketByte) }, c.locks.Set(socketByte, false)
}

// SocketAsked reports whether another Container asks for it.
func (c *Container) SocketAsked() bool {
	return errors.Is(c.locks.free(socketByte, 1), errLockTaken)
}

// removeSocket removes the one that a killed writer has left. Nobody else has the file open.
func (c *Container) removeSocket() {
	info, err := os.Lstat(c.SocketPath())
	if err == nil && info.Mode().Type() == fs.ModeSocket {
		_ = os.Remove(c.SocketPath()) // it is in nobody's way
	}
}

// Job is work on a file that one process at a time does.
type Job int64

// The jobs.
const (
	JobMaintain Job = iota + 1 // applies the stored policies
	JobServe
	JobMount
)

// jobBytes has a byte for each job.
const jobBytes = lockBase + 16*nameBytes

// TakeJob makes a job this process's until end is called. It returns false if another process has it.
func (c *Container) TakeJob(job Job) (end func(), ok bool) {
	end, err := c.locks.borrow(jobBytes + int64(job))
	return end, err == nil
}

// TakeJob is the method of that name for the file at a path. Its error is a *LockedError if another process has the job.
func TakeJob(path string, job Job) (end func() error, err error) {
	l, err := openLocks(path)
	if err != nil {
		return nil, err
	}
	err = l.Set(jobBytes+int64(job), true)
	if errors.Is(err, errLockTaken) {
		err = &LockedError{Path: path}
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l.Close, nil
}

// SharesJobs reports whether the file at a path has a writer that accepts guests and knows of jobs. One of a
// release up to 39de5140 may be a server without saying so. It announces itself only in the first range.
func SharesJobs(path string) bool {
	return !system.Windows && peek(path, func(l *locks) bool {
		_, found := l.find(RankCommand.addressBytes(), 2*Addresses)
		return found
	})
}

// HasJob reports whether some process has a job for the file at a path.
func HasJob(path string, job Job) bool { return isTaken(path, jobBytes+int64(job)) }

// HasWriter reports whether somebody has the file at path open for writing.
func HasWriter(path string) bool { return isTaken(path, writerByte) }

// LacksWriter reports whether the file at path surely has no writer. It is false if that cannot be told.
func LacksWriter(path string) bool {
	return peek(path, func(l *locks) bool {
		taken, err := l.taken(writerByte)
		return !taken && err == nil
	})
}

func isTaken(path string, at int64) bool {
	return peek(path, func(l *locks) bool {
		taken, err := l.taken(at)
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

// ProveReading is Prove for a process that may only read the file.
func (c *Container) ProveReading(challenge []byte) (end func(), err error) {
	at := c.proofByte(challenge)
	return func() { c.locks.Release(at) }, c.locks.Set(at, false)
}

// ProvedReading is Proved for such a process. A lock of more than one byte may be a guess.
func (c *Container) ProvedReading(challenge []byte) bool {
	at := c.proofByte(challenge)
	locked, found, err := c.locks.Conflict(system.Range{First: at - 1, Last: at + 1}, true)
	return err == nil && found && locked == system.Range{First: at, Last: at}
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
