package draft

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/invariants"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

// state says what a draft's file is good for. The package's comment has the transitions.
type state uint8

const (
	blank      state = iota // nobody has described the object
	staging                 // the file is being created
	open                    // it is read and written
	installing              // it is being renamed, and only its spare can be read
	installed               // or that has failed; only its readers are left
	failed                  // it is of no use
)

// Draft is a local copy in the making. It may be used concurrently.
type Draft struct {
	table *Table
	path  objectstore.Path
	users int // guarded by Table.mu

	mu      sync.Mutex
	changed chan struct{} // closed at the next change; nil while nobody waits for one
	state   state         // changed only by enter
	retired bool
	// lagging says that the disk is slower than the network, so readers do not wait for it.
	lagging bool
	failure error // why it has failed
	description
	company
	content content
	files   files
}

// description is what is known of a draft's version.
type description struct {
	// askedAt is when a GET of the whole object began whose answer others may wait for; else zero.
	askedAt time.Time
	// seenETag is that of an answer which passed while the draft was blank.
	seenETag string
	// object is the answer that described the version, without its body. described says that it
	// was about the whole object, and so has its checksum.
	object    objectstore.GetResult
	described bool
}

// company is who works on a draft.
type company struct {
	feeds        []*Feed
	readers      []*Reader
	downloaded   bool // a download is at work on it
	worthKeeping bool // a read has left its range here, for the ranges that follow
	// feedFailure is why the last GET broke, for a reader that then cannot go on.
	feedFailure error
}

// enter makes a transition: to the next state, or to failed. d.mu is held.
func (d *Draft) enter(next state) {
	invariants.Check(d.state != installed && (next == d.state+1 || next == failed), "the draft of %q goes from state %d to %d", d.path, d.state, next)
	d.state = next
}

// change edits the draft and wakes those who wait for that.
func (d *Draft) change(edit func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	edit()
	if d.changed != nil {
		close(d.changed)
		d.changed = nil
	}
}

// holds reports whether a condition on the draft holds now.
func (d *Draft) holds(condition func() bool) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return condition()
}

// await waits until a condition on the draft holds, and reports whether it did before ctx ended
// and limit passed. Zero means no limit. It counts real time, as a client's own time-out does.
func (d *Draft) await(ctx context.Context, limit time.Duration, condition func() bool) bool {
	var timeout <-chan time.Time
	for {
		d.mu.Lock()
		if condition() {
			d.mu.Unlock()
			return true
		}
		if d.changed == nil {
			d.changed = make(chan struct{})
		}
		changed := d.changed
		d.mu.Unlock()
		if timeout == nil && limit > 0 {
			timeout = time.After(limit)
		}
		select {
		case <-changed:
		case <-timeout:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// usable reports whether the draft takes new users. d.mu is held.
func (d *Draft) usable() bool { return d.state == open && !d.retired }

// willBeInstalledSoon reports whether the draft is being installed, and that is worth waiting for. d.mu is held.
func (d *Draft) willBeInstalledSoon() bool { return d.state == installing && !d.lagging }

// complete reports whether all bytes are present. d.mu is held.
func (d *Draft) complete() bool { return d.content.present.skip(0) == d.object.Meta.Size }

// restingSize returns how many bytes are present, and whether the draft is open with nothing at work on it.
func (d *Draft) restingSize() (size int64, resting bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.content.present.size(), d.usable() && !d.downloaded && len(d.feeds) == 0
}

// Begin makes sure that the draft is open for the version of an answer; the first answer creates
// the file. whole says that the answer is about the whole object. The error is ErrReplaced if the
// draft is of another version, ErrNotKept if the policy admits no copy, or that of the disk.
func (d *Draft) Begin(ctx context.Context, answer *objectstore.GetResult, whole bool) error {
	d.Compare(answer.Meta)
	first := false
	d.change(func() {
		first = d.state == blank && !d.retired
		if first {
			d.enter(staging)
			d.content.sums = local.NewSums(answer.Meta.Size)
		}
		if first || whole && !d.described && source.SameVersion(d.object.Meta, answer.Meta) {
			d.object, d.described = *answer, whole
			d.object.Body = nil
			d.object.Attributes = answer.Attributes.Clone()
		}
	})
	if first {
		d.stage(ctx, answer.Meta.Size)
	}
	if !d.await(ctx, 0, func() bool { return d.state != staging }) {
		return ctx.Err()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.usable() && source.SameVersion(d.object.Meta, answer.Meta) {
		return nil
	}
	return cmp.Or(d.failure, source.ErrReplaced)
}

// stage creates the file, if the policy admits an object of its size.
func (d *Draft) stage(ctx context.Context, size int64) {
	staged, err := d.table.Stage(ctx, d.path, size)
	d.change(func() {
		d.files.staged = staged
		d.failure = cmp.Or(d.failure, err)
		if d.failure != nil {
			d.enter(failed)
			return
		}
		d.enter(open)
	})
	if err != nil {
		d.Retire()
	}
}

// Compare retires the draft if an answer shows another version.
func (d *Draft) Compare(answer objectstore.ObjectMeta) {
	d.mu.Lock()
	other := source.Differs(d.object.Meta, answer)
	if d.state == blank {
		other = d.seenETag != "" && d.seenETag != answer.ETag
		d.seenETag = answer.ETag
	}
	d.mu.Unlock()
	if other {
		d.Retire()
	}
}

// Version returns the version of the draft, and whether it has one yet.
func (d *Draft) Version() (objectstore.ObjectMeta, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.object.Meta, d.state != blank
}

// Retire ends the draft's use for new reads, and keeps it from being installed. If it was
// installed all the same, the copy is in the map by the time that retire returns.
func (d *Draft) Retire() {
	var staged *local.Staged
	d.change(func() {
		d.retired = true
		staged = d.files.staged
	})
	if staged != nil {
		staged.Revoke()
	}
	d.table.remove(d)
}

// Fail gives the draft up. Its readers go on in the remote.
func (d *Draft) Fail(err error) {
	d.change(func() {
		for _, f := range d.feeds {
			if !f.isOwned() || !sparesBytes(err) {
				f.stop()
			}
		}
		if d.state >= installing {
			return
		}
		if d.failure == nil && local.IsFailure(err) {
			d.table.Dir.Tally.Errors.Add(1)
		}
		d.failure = err
		if d.state != staging {
			d.enter(failed)
		}
	})
	d.Retire()
}

// sparesBytes reports whether a draft's failure casts no doubt on the bytes that have come.
func sparesBytes(failure error) bool {
	return local.IsFailure(failure) || errors.Is(failure, ErrNotKept)
}

// Spoil gives the draft up because its bytes may be wrong.
func (d *Draft) Spoil(err error) {
	d.change(func() {
		if d.state == open {
			d.content.resets++
			d.enter(failed)
			d.failure = &StartOverError{Cause: err, Changed: true}
		}
	})
	d.Fail(&StartOverError{Cause: err, Changed: true})
}

// IsRead reports whether the draft has readers.
func (d *Draft) IsRead() bool {
	return d.holds(func() bool { return len(d.readers) > 0 })
}

// IsAsked reports whether a GET of the whole object awaits its answer.
func (d *Draft) IsAsked() bool { return d.holds(func() bool { return !d.askedAt.IsZero() }) }

// Lead has others wait for the caller's GET of the whole object, and reports false if there is one already.
func (d *Draft) Lead() (lead bool) {
	d.change(func() {
		lead = d.askedAt.IsZero()
		if lead {
			d.askedAt = d.table.Clock.Now()
		}
	})
	return lead
}

// Answered ends the wait for the GET that Join or Lead had its caller make with ctx.
func (d *Draft) Answered(ctx context.Context) {
	if ctx.Err() == nil && d.holds(func() bool { return d.state == blank }) {
		d.Retire()
	}
	d.change(func() { d.askedAt = time.Time{} })
}

// IsRetired reports whether the draft has left the table.
func (d *Draft) IsRetired() bool { return d.holds(func() bool { return d.retired }) }
