//go:build linux

package mount

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// interruptDelay is how long a request runs before a signal can end it, and pollEvery how
	// often signals are looked for from then on.
	interruptDelay = time.Second
	pollEvery      = 200 * time.Millisecond
)

// interruptibleContext returns a context that ends when the program behind a request is killed, or
// interrupted from the keyboard. The request's own will not do: it ends at any signal, also a
// timer's, for which programs don't repeat a close, and not for the closes of a dying process.
func interruptibleContext(request context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	thread, signaled := threadOf(request), request.Done()
	if signaled == nil {
		return ctx, cancel // not a program's request, so no signal can end it
	}
	var look func()
	look = func() {
		stopped, known := isThreadInterrupted(thread)
		select {
		case <-ctx.Done():
			return
		case <-signaled:
			stopped = stopped || !known
		default:
		}
		if stopped {
			cancel()
		} else {
			time.AfterFunc(pollEvery, look)
		}
	}
	first := time.AfterFunc(interruptDelay, look)
	return ctx, func() { first.Stop(); cancel() }
}

// isThreadInterrupted reports whether a thread has SIGKILL (which any deadly signal becomes), SIGINT or
// SIGQUIT pending, or is dying of a signal, and whether /proc could tell.
func isThreadInterrupted(thread uint32) (stopped, known bool) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", thread))
	if err != nil {
		return false, false
	}
	mask := func(name string) uint64 {
		_, rest, _ := strings.Cut(string(status), "\n"+name+":\t")
		digits, _, _ := strings.Cut(rest, "\n")
		bits, _ := strconv.ParseUint(digits, 16, 64) // an unreadable mask counts as empty
		return bits
	}
	const stopping = 1<<(syscall.SIGKILL-1) | 1<<(syscall.SIGINT-1) | 1<<(syscall.SIGQUIT-1)
	return (mask("SigPnd")|mask("ShdPnd"))&^mask("SigBlk")&stopping != 0 || isDying(thread), true
}

// isDying reports whether a thread has the flag PF_SIGNALED.
func isDying(thread uint32) bool {
	const signaled = 0x400
	return threadStatOf(thread).flags&signaled != 0
}

// interruptibleLock is a lock for which a program stops waiting when it is interrupted.
type interruptibleLock chan struct{}

func (t interruptibleLock) tryLock() bool {
	select {
	case t <- struct{}{}:
		return true
	default:
		return false
	}
}

// lock waits for the lock. It returns EINTR if the requesting program is stopped first.
func (t interruptibleLock) lock(request context.Context) error {
	if t.tryLock() {
		return nil
	}
	ctx, cancel := interruptibleContext(request)
	defer cancel()
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return syscall.EINTR
	}
}

func (t interruptibleLock) unlock() { <-t }
