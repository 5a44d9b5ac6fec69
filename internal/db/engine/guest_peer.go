package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/holder"
)

// cancelPatience is how long a call whose context has ended still waits to learn what the holder has done.
const cancelPatience = 250 * time.Millisecond

// errSilent says that a call's context has ended, and the holder has not answered. It may be stopped.
var errSilent = errors.New("the process that holds the database does not answer")

// peer is a guest's connection to one holder.
type peer struct {
	*holder.Conn[message]
	hello *message // its answer
}

// noPeer returns a connection that has ended.
func noPeer() *peer { return &peer{holder.Ended[message](), new(message)} }

// call begins a call, which the caller closes. After an error nothing was sent.
func (p *peer) call(ctx context.Context, m *message) (*holder.Call[message], error) {
	m.Unattended = m.Unattended || commit.IsUnattended(ctx)
	call, err := p.Call(ctx, m)
	if errors.Is(err, holder.ErrEnded) {
		err = errHolderEnded(holder.ErrUnsent)
	}
	return call, err
}

// ask makes a call with one answer.
func (p *peer) ask(ctx context.Context, m *message) (*message, error) {
	call, err := p.call(ctx, m)
	if err != nil {
		return nil, err
	}
	defer call.Close()
	return receive(ctx, call)
}

// receive returns a call's next answer, or the error in it.
func receive(ctx context.Context, call *holder.Call[message]) (*message, error) {
	m, err := call.Receive(ctx)
	if err != nil && ctx.Err() != nil {
		call.Cancel()
		brief, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelPatience)
		defer cancel()
		m, err = call.Receive(brief)
	}
	switch {
	case errors.Is(err, holder.ErrEnded):
		return nil, errHolderEnded(err)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", errSilent, ctx.Err())
	case m.Late:
		return nil, commit.ErrLate
	case m.Failure == nil:
		return m, nil
	case m.Failure.Status == status.Canceled && ctx.Err() != nil:
		return nil, m.Failure.canceledBy(ctx.Err())
	}
	return nil, m.Failure.err()
}

func (f *failure) err() error {
	switch {
	case f.Refusal != nil && f.Edit > 0:
		return &commit.EditError{Index: f.Edit - 1, Err: f.Refusal}
	case f.Refusal != nil:
		return f.Refusal
	case f.Status == status.Canceled && f.Cause == context.DeadlineExceeded.Error(): // the holder has noticed it first
		return f.canceledBy(context.DeadlineExceeded)
	}
	failed := &status.Error{Status: f.Status, Code: f.Code, Message: f.Message}
	if f.Cause != "" {
		failed.Err = errors.New(f.Cause)
	}
	return failed
}

// canceledBy returns the error of a context, with what the holder has said of the wait that it ended.
func (f *failure) canceledBy(cause error) error {
	if f.Message == "" {
		return cause
	}
	return &status.Error{Status: status.Canceled, Message: f.Message, Err: cause}
}

func errHolderEnded(cause error) error {
	return &status.Error{Status: status.Unavailable, Message: "the process that held the database has ended, so run this again", Err: cause}
}

// ofSentWrite returns the error of a write that the holder may have got.
func ofSentWrite(err error) error {
	switch {
	case errors.Is(err, holder.ErrUnsent):
		return err
	case errors.Is(err, holder.ErrEnded):
		return unknownOutcome(errors.New("the process that held the database has ended"))
	case errors.Is(err, errSilent):
		return unknownOutcome(err)
	}
	return err
}

// unknownOutcome has its cause as text alone: a canceled context must not pass for a write that was not made.
func unknownOutcome(cause error) error {
	return &status.Error{
		Status: status.Unavailable, Code: status.CodeUnknownOutcome,
		Message: fmt.Sprintf("the last write may or may not have been made (%v); read before writing it again", cause),
	}
}

func isUnknown(err error) bool {
	e, ok := errors.AsType[*status.Error](err)
	return ok && e.Code == status.CodeUnknownOutcome
}
