package ui

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust"
)

// Error messages tell the user what happened to what, without Go operation or type names.
func TestErrorsInWords(t *testing.T) {
	denied := &fs.PathError{Op: "openat", Path: "a/b", Err: syscall.EACCES}
	for _, test := range []struct {
		err  error
		want string
	}{
		{errors.New("plain"), "plain"},
		{denied, "a/b: permission denied"},
		{&os.LinkError{Op: "rename", Old: "x", New: "y", Err: syscall.EXDEV}, "y: invalid cross-device link"},
		{os.NewSyscallError("fsync", syscall.EIO), "input/output error"},
		{errors.Join(denied, errors.New("and more")), "a/b: permission denied; and more"},
		{About("/x", denied), "/x: a/b: permission denied"},
		{&stardust.Error{Status: stardust.StatusNotFound, Op: "objects.get", Message: "entity 7: no file has it"}, "entity 7: no file has it"},
		{&stardust.Error{Status: stardust.StatusIO, Op: "open", Err: denied}, "a/b: permission denied"},
		{&stardust.Error{Status: stardust.StatusIO, Code: stardust.CodeNoSpace, Message: "the disk is full", Err: syscall.ENOSPC}, "the disk is full"},
		{&stardust.Error{Status: stardust.StatusEvaluationFailed, Op: "x", Err: errors.New("row 3")}, "stored bytes are damaged: row 3"},
		{&stardust.Error{Status: stardust.StatusEvaluationFailed, Message: "chunk 5", Err: errors.New("digest differs")}, "chunk 5: digest differs"},
		{&stardust.Error{Status: stardust.StatusOutOfMemory, Message: "no room"}, "no room; try again with fewer --workers"},
		{&stardust.Error{Status: stardust.StatusConflict, Code: stardust.CodeInUse, Message: "held"}, "held; --lock-timeout says how long to wait for it"},
		{&stardust.Error{Status: stardust.StatusConflict, Code: stardust.CodeNameTaken, Message: "nodes[0]"}, "something else has that name already"},
		{&stardust.Error{Status: stardust.StatusClosed}, "closed"},
		{&fs.PathError{Op: "read", Path: "f", Err: &stardust.Error{Status: stardust.StatusOutOfMemory}}, "f: out of memory; try again with fewer --workers"},
	} {
		if got := Explain(test.err); got != test.want {
			t.Errorf("%v:\n got %s\nwant %s", test.err, got, test.want)
		}
	}
}

func TestExitCodes(t *testing.T) {
	alive := t.Context()
	ended, end := context.WithCancel(alive)
	end()
	canceled := fmt.Errorf("read: %w", context.Canceled)
	for _, test := range []struct {
		name    string
		ctx     context.Context //nolint:containedctx // a case of the table
		err     error
		want    int
		message string
	}{
		{"usage", alive, Usagef("no %s", "sense"), ExitUsage, "no sense"},
		{"failure", alive, errors.New("it failed"), ExitFailed, "it failed"},
		{"failure although interrupted", ended, errors.New("it failed"), ExitFailed, "it failed"},
		{"failure although interrupted, with a note", ended, Stopped(ended, errors.New("it failed"), "run it again"), ExitFailed, "it failed"},
		{"canceled by itself", alive, canceled, ExitFailed, "read: context canceled"},
		{"interrupted", ended, canceled, ExitInterrupted, "interrupted; unfinished work was discarded"},
		{"interrupted in the database", ended, &stardust.Error{Status: stardust.StatusCanceled}, ExitInterrupted, "interrupted; unfinished work was discarded"},
		{"interrupted with a note", ended, Stopped(ended, canceled, "run it again"), ExitInterrupted, "interrupted; run it again"},
		{"interrupted with two notes", ended, Stopped(ended, About("x", Stopped(ended, canceled, "inner")), "outer"), ExitInterrupted, "interrupted; inner"},
		{"a note without interruption", alive, Stopped(alive, errors.New("it failed"), "run it again"), ExitFailed, "it failed"},
	} {
		got := ExitCode(test.ctx, test.err)
		if got != test.want {
			t.Errorf("%s: exit code %d, want %d", test.name, got, test.want)
		}
		if message := Complaint(got, test.err); message != test.message {
			t.Errorf("%s: %q, want %q", test.name, message, test.message)
		}
	}
}
