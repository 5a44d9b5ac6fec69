// Package child runs the one program that a command stands in front of, as the entry point of a
// container does.
package child

import (
	"context"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"
)

// Program is a program that is yet to run, or runs. It has this process's streams and environment.
type Program struct {
	// Timeout is how long a process has to end after this package has asked it to. It is then killed.
	Timeout time.Duration
	// Warn is told of processes that were killed.
	Warn func(format string, args ...any)

	cmd     *exec.Cmd
	signals chan os.Signal
}

// New finds the program args[0], or returns an *exec.Error. From now until Close, a signal to stop does not end
// this process. It waits for the program, so that none is lost while that starts.
func New(args []string) (*Program, error) {
	if _, err := exec.LookPath(args[0]); err != nil {
		return nil, err
	}
	p := &Program{cmd: exec.Command(args[0], args[1:]...), signals: make(chan os.Signal, 16)}
	p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	p.catchSignals(os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	return p, nil
}

// Run starts the program and passes signals on to it. When ctx ends, it asks the program to stop.
//
// It returns when the program and its workers have ended. The code is the program's exit code, or 128
// plus the signal that ended it. An error means that it could not be started.
func (p *Program) Run(ctx context.Context) (code int, err error) { return p.run(ctx) }

// Close gives signals their usual effect again.
func (p *Program) Close() { signal.Stop(p.signals) }

// catchSignals subscribes to signals, except those that are ignored, as under nohup: the program must inherit that.
func (p *Program) catchSignals(signals ...os.Signal) {
	for _, s := range signals {
		if !signal.Ignored(s) {
			signal.Notify(p.signals, s)
		}
	}
}
