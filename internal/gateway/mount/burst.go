//go:build linux

package mount

import (
	"cmp"
	"context"
	"crypto/rand"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/recent"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/history/saves"
)

// The problem: to a user, "rm -r" or an editor's save is one action, but the mount commits each system call. So each
// commit names its burst, and the log and an undo join the commits of a burst.
//
// A burst belongs to one program, and ends when the program
//
//   - pauses;
//   - has waited for a child, as a script does between two of its steps; or
//   - replaces content that was committed during the burst, so that an undo can reach each version.

const (
	// burstPause is the pause that ends a burst.
	burstPause = time.Second
	// programMemory is how long an idle program is remembered.
	programMemory = time.Minute
)

// burstTracker groups the mount's commits into bursts. A burst is the commits of one action of a program,
// such as "rm -r". It is safe for concurrent use.
type burstTracker struct {
	now func() time.Time
	// A burst's id is idPrefix, which is random and stands for this mount, followed by a count.
	idPrefix string
	lastID   atomic.Int64

	mu        sync.Mutex
	byThread  *recent.Map[uint32, knownThread]
	byProcess *recent.Map[process, *program]
	// lockFiles has the program that has created each swap or lock file.
	lockFiles map[saves.Slot]process
}

type knownThread struct {
	started uint64
	program *program
}

// program is a process that writes to the mount, with its latest burst of commits. burstTracker.mu guards
// the fields of the burst.
type program struct {
	process process

	burstID     string
	first       int64 // the revision of the burst's first commit, or zero
	childFaults uint64
	running     int // the changes under way
	lastActive  time.Time
}

func newBurstTracker(now func() time.Time) *burstTracker {
	return &burstTracker{
		now: now, idPrefix: rand.Text()[:12], lockFiles: make(map[saves.Slot]process),
		byThread: recent.NewMap[uint32, knownThread](programMemory, now), byProcess: recent.NewMap[process, *program](programMemory, now),
	}
}

func (b *burstTracker) newID() string { return b.idPrefix + strconv.FormatInt(b.lastID.Add(1), 36) }

func (b *burstTracker) beginBurst(p *program) { p.burstID, p.first = b.newID(), 0 }

// noteActive notes that the program is working. If the program had paused, it begins a new burst of
// commits.
func (b *burstTracker) noteActive(p *program) {
	now := b.now()
	if p.running == 0 && now.Sub(p.lastActive) >= burstPause {
		b.beginBurst(p)
	}
	p.lastActive = now
}

// noteWrite notes that a thread has written to an open file, so that its program does not count as
// paused.
func (b *burstTracker) noteWrite(thread uint32) {
	b.mu.Lock()
	defer b.mu.Unlock()
	known := b.byThread.Get(thread)
	if known.program != nil {
		b.noteActive(known.program)
	}
}

// programChange is one change that a program makes through the mount, such as a rename. Only one goroutine
// may use it.
type programChange struct {
	view   *view
	thread uint32
	knownThread
	ctx           context.Context //nolint:containedctx // a change lives only as long as its request
	commits       stardust.CommitTracker
	isBookkeeping bool
}

// beginChange begins a thread's change of the node at slot, a name in a directory. The slot may be
// zero. The caller must call end.
func (v *view) beginChange(thread uint32, slot saves.Slot) *programChange {
	b, stat := v.bursts, threadStatOf(thread)
	s := &programChange{view: v, thread: thread, knownThread: b.byThread.Get(thread)}
	s.ctx, s.commits = stardust.TrackCommits(v.cache.markOwnWrite(context.Background()))
	isGone := stat == threadStat{} // the kernel releases files after their program has ended
	if s.program == nil || !isGone && stat.started != s.started {
		s.knownThread = knownThread{stat.started, &program{process: processOf(thread)}}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	p := cmp.Or(b.byProcess.Get(s.program.process), s.program)
	s.program = p
	s.rememberProgram()
	if !isGone && stat.childFaults != p.childFaults {
		p.childFaults = stat.childFaults
		b.beginBurst(p)
	}
	b.noteActive(p)
	p.running++
	s.isBookkeeping = s.ownsLockFile(slot)
	return s
}

// ownsLockFile reports whether a directory entry is a swap or lock file of the program that makes
// this change. The caller holds burstTracker.mu.
func (s *programChange) ownsLockFile(slot saves.Slot) bool {
	creator, isLockFile := s.view.bursts.lockFiles[slot]
	return isLockFile && creator == s.program.process
}

// rememberProgram records the program that makes this change, if it is known, so that its later changes
// find it. The caller holds burstTracker.mu.
func (s *programChange) rememberProgram() {
	if s.program.process != (process{}) {
		s.view.bursts.byThread.Put(s.thread, s.knownThread)
		s.view.bursts.byProcess.Put(s.program.process, s.program)
	}
}

func (s *programChange) end() {
	b, p := s.view.bursts, s.program
	b.mu.Lock()
	defer b.mu.Unlock()
	p.running--
	p.lastActive, p.first = b.now(), cmp.Or(p.first, s.commits.Last())
	s.rememberProgram()
}

// willCreate notes that the program is about to create a file or a link under a name.
func (s *programChange) willCreate(slot saves.Slot) {
	if !saves.IsLockName(slot.Name) {
		return
	}
	b := s.view.bursts
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lockFiles[slot], s.isBookkeeping = s.program.process, true
}

// noteNameRemoved notes that a name in a directory has been removed or renamed away.
func (b *burstTracker) noteNameRemoved(slot saves.Slot) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.lockFiles, slot)
}

// willChange notes that the program is about to change a version of a file.
func (s *programChange) willChange(old *stardust.Record, replacesContent bool) {
	b, p := s.view.bursts, s.program
	b.mu.Lock()
	defer b.mu.Unlock()
	s.isBookkeeping = s.ownsLockFile(saves.SlotOf(old))
	if replacesContent && old.Size > 0 && p.first != 0 && old.Revision >= p.first && !s.isBookkeeping {
		b.beginBurst(p)
	}
}

// burstContext returns a context whose commits belong to the program's current burst of commits. ctx
// must come from s.ctx.
func (s *programChange) burstContext(ctx context.Context) context.Context {
	s.view.bursts.mu.Lock()
	defer s.view.bursts.mu.Unlock()
	return commit.WithBurst(ctx, tree.Burst{ID: s.program.burstID, IsBookkeeping: s.isBookkeeping})
}

// tree returns the tree to which this change is committed.
func (s *programChange) tree() stardust.Tree { return s.view.tree.WithContext(s.burstContext(s.ctx)) }
