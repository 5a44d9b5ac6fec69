// Package slatenode runs a real SlateDB in another language, for tests and benchmarks.
//
// There is one noun: a [Worker] is a process with a SlateDB in it, which does one
// command at a time. The workers are e2e/slatedb/worker.py, worker.mjs and worker/, and bench/rust.
package slatenode

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"time"
)

// Options say how to start a Worker.
type Options struct {
	Command []string // the program and its arguments
	Env     []string // further variables
	// Endpoint is the S3 endpoint that the worker's URLs are for, and Access and Secret
	// its keys. Without one, URLs are of files.
	Endpoint, Access, Secret string
	// Limit bounds every command: a SlateDB that can't reach its endpoint waits forever.
	Limit time.Duration
}

// Worker is a process with a SlateDB in it. It belongs to one goroutine at a time.
type Worker struct {
	ctx     context.Context //nolint:containedctx // the process's
	process *exec.Cmd
	in      io.WriteCloser
	answers chan []byte
	limit   time.Duration
}

// Args are a command's arguments.
type Args map[string]any

// Answer is what a worker answers to a command.
type Answer struct {
	Error  string  `json:"error"` // why the command failed
	Detail string  `json:"detail"`
	Put    int     `json:"put"`
	Count  int     `json:"count"`
	Bad    []int   `json:"bad"`
	Micros Numbers `json:"micros"`
	Text   string  `json:"text"`
}

// Numbers is one number or a list of them.
type Numbers []float64

// UnmarshalJSON implements json.Unmarshaler.
func (n *Numbers) UnmarshalJSON(text []byte) error {
	var one float64
	if json.Unmarshal(text, &one) == nil {
		*n = Numbers{one}
		return nil
	}
	return json.Unmarshal(text, (*[]float64)(n))
}

// Start starts a worker, which ctx ends, too. The caller stops it.
func Start(ctx context.Context, o *Options) (*Worker, error) {
	cmd := exec.CommandContext(ctx, o.Command[0], o.Command[1:]...)
	cmd.Env = append(os.Environ(),
		"AWS_ENDPOINT="+o.Endpoint, "AWS_ALLOW_HTTP=true", "AWS_REGION=us-east-1", "AWS_DEFAULT_REGION=us-east-1",
		"AWS_ACCESS_KEY_ID="+o.Access, "AWS_SECRET_ACCESS_KEY="+o.Secret)
	cmd.Env = append(cmd.Env, o.Env...)
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	w := &Worker{ctx, cmd, in, make(chan []byte, 16), o.Limit}
	go func() {
		defer close(w.answers)
		for lines := bufio.NewReaderSize(out, 1<<20); ; {
			line, err := lines.ReadBytes('\n')
			if err != nil {
				return
			}
			w.answers <- line
		}
	}()
	return w, nil
}

// Stop ends the process and waits for it and its reader.
func (w *Worker) Stop() {
	_ = w.in.Close()
	_ = w.process.Process.Kill()
	for range w.answers {
	}
	_ = w.process.Wait() // it was killed: the error says so
}

// Send gives the worker a command, whose answer Receive returns.
func (w *Worker) Send(op string, args Args) error {
	message := Args{"op": op}
	maps.Copy(message, args)
	line, err := json.Marshal(message)
	if err != nil {
		return err
	}
	if _, err := w.in.Write(append(line, '\n')); err != nil {
		return fmt.Errorf("SlateDB, %s: %w", op, err)
	}
	return nil
}

// Receive waits for the answer to a command, which may be that it failed. The error
// says that there is none.
func (w *Worker) Receive(op string) (answer Answer, err error) {
	ctx, cancel := context.WithTimeout(w.ctx, w.limit)
	defer cancel()
	select {
	case line, ok := <-w.answers:
		if !ok {
			return answer, fmt.Errorf("SlateDB, %s: the process ended", op)
		}
		if err := json.Unmarshal(line, &answer); err != nil {
			return answer, fmt.Errorf("SlateDB, %s: %q: %w", op, line, err)
		}
		return answer, nil
	case <-ctx.Done():
		return answer, fmt.Errorf("SlateDB, %s: no answer: %w", op, ctx.Err())
	}
}

// Do runs a command. The error also says why it failed.
func (w *Worker) Do(op string, args Args) (Answer, error) {
	if err := w.Send(op, args); err != nil {
		return Answer{}, err
	}
	answer, err := w.Receive(op)
	if err == nil && answer.Error != "" {
		err = fmt.Errorf("SlateDB, %s: %s %s", op, answer.Error, answer.Detail)
	}
	return answer, err
}
