//go:build unix

package child

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The program gets a process group of its own, and its workers are the other members of that group.
// Signals go to the program alone, which knows what they mean for its workers. But a program may end
// before them, as "sh -c" does at SIGTERM. They are then asked to stop, and waited for.

const (
	// workerPoll is the pause between two looks for workers that have outlived the program.
	workerPoll = 10 * time.Millisecond
	// orphanPoll is the pause between two looks for ended orphans of other groups, which process 1 inherits.
	orphanPoll = time.Second
)

// processGroup is the processes of a program that was started.
type processGroup struct {
	leader   int  // the program, and the id of the group
	terminal bool // the group is in the foreground of a terminal
	ended    bool // the leader has ended
	code     int
}

func (p *Program) run(ctx context.Context) (int, error) {
	runtime.LockOSThread() // Linux sends Pdeathsig when the starting thread ends
	defer runtime.UnlockOSThread()
	p.catchSignals(syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH, syscall.SIGALRM)
	changes := make(chan os.Signal, 1)
	signal.Notify(changes, syscall.SIGCHLD)
	defer signal.Stop(changes)

	g := processGroup{terminal: inForeground()}
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Foreground: g.terminal}
	bind(p.cmd.SysProcAttr)
	if err := p.cmd.Start(); err != nil {
		return 0, err
	}
	defer func() { _ = p.cmd.Process.Release() }() // reap has waited for the process
	g.leader = p.cmd.Process.Pid
	if g.terminal {
		signal.Ignore(syscall.SIGTTOU) // or using the terminal from the background would stop this process
		defer takeForeground()
	}
	p.awaitProgram(ctx, &g, changes)
	p.awaitWorkers(&g)
	return g.code, nil
}

func (p *Program) awaitProgram(ctx context.Context, g *processGroup, changes <-chan os.Signal) {
	orphans := time.NewTicker(orphanPoll)
	defer orphans.Stop()
	stop := ctx.Done()
	var kill <-chan time.Time
	for !g.ended {
		select {
		case s := <-p.signals:
			sendSignal(g.leader, s)
		case <-changes:
			g.reap(-g.leader)
		case <-orphans.C:
			// Reap other children only now and then. At each SIGCHLD it would steal the exit status of a credential
			// helper.
			g.reap(-1)
		case <-stop:
			sendSignal(g.leader, syscall.SIGTERM)
			stop, kill = nil, time.After(p.Timeout)
		case <-kill:
			p.Warn("%s has not ended %v after SIGTERM; killing it", p.cmd.Args[0], p.Timeout)
			sendSignal(g.leader, syscall.SIGKILL)
		}
	}
}

func (p *Program) awaitWorkers(g *processGroup) {
	sendSignal(-g.leader, syscall.SIGTERM)
	if p.awaitGroupExit(g, p.Timeout) {
		return
	}
	p.Warn("workers of %s have not ended %v after it; killing them", p.cmd.Args[0], p.Timeout)
	sendSignal(-g.leader, syscall.SIGKILL)
	p.awaitGroupExit(g, time.Second) // a worker that hangs in the kernel can acknowledge no more writes
}

// awaitGroupExit reports whether all processes of the group have ended within a time.
func (p *Program) awaitGroupExit(g *processGroup, within time.Duration) bool {
	deadline := time.After(within)
	for {
		g.reap(-g.leader)
		if errors.Is(syscall.Kill(-g.leader, 0), syscall.ESRCH) {
			return true
		}
		select {
		case s := <-p.signals:
			sendSignal(-g.leader, s)
		case <-time.After(workerPoll):
		case <-deadline:
			return false
		}
	}
}

// reap collects the children that have ended, among those that wait4 selects by which.
func (g *processGroup) reap(which int) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(which, &status, syscall.WNOHANG|syscall.WUNTRACED, nil)
		switch {
		case err != nil, pid == 0:
			return
		case status.Stopped():
			if g.terminal && status.StopSignal() == syscall.SIGTSTP {
				sendSignal(-g.leader, syscall.SIGCONT) // the shell waits for this process, so Ctrl-Z would leave the terminal dead
			}
		case pid != g.leader:
		case status.Signaled():
			g.ended, g.code = true, 128+int(status.Signal())
		default:
			g.ended, g.code = true, status.ExitStatus()
		}
	}
}

// sendSignal signals a process, or with a negative id a group.
func sendSignal(id int, s os.Signal) {
	_ = syscall.Kill(id, s.(syscall.Signal)) // the process may have ended
}

// inForeground reports whether standard input is a terminal that this process may read.
func inForeground() bool {
	foreground, err := unix.IoctlGetInt(syscall.Stdin, unix.TIOCGPGRP)
	return err == nil && foreground == syscall.Getpgrp()
}

// takeForeground takes the terminal back, for a script that goes on after this process.
func takeForeground() {
	_ = unix.IoctlSetPointerInt(syscall.Stdin, unix.TIOCSPGRP, syscall.Getpgrp()) // the terminal may be gone
}
