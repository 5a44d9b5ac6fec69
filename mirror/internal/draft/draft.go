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

// state is the stage of a draft's life cycle. The package comment lists the transitions.
type state uint8

const (
	stateBlank      state = iota // no response has identified the object's version yet
	stateStaging                 // the temporary file is being created
	stateOpen                    // the temporary file is being read and written
	stateInstalling              // the file is being renamed, and is readable only through readHandle
	stateInstalled               // the installation has succeeded or failed; existing readers finish
	stateFailed                  // the draft is unusable, and readers fall back to the remote
)

// Draft is a local copy of one object version that is still being downloaded. It may be used concurrently.
type Draft struct {
	table *Table
	path  objectstore.Path
	users int // guarded by Table.mu

	mu        sync.Mutex
	changed   chan struct{} // closed by the next update; nil while no goroutine waits
	state     state         // changed only by setState
	isRetired bool
	// isDiskLagging is true if the disk is slower than the network, so that readers should not wait for the disk.
	isDiskLagging bool
	failure       error // why the draft has failed
	versionInfo
	participants
	content content
	files   files
}

// versionInfo is what a draft knows about the object version that it holds.
type versionInfo struct {
	// pendingGetSince is the start time of a whole-object GET whose response other callers may wait for. It is zero
	// if no such GET is pending.
	pendingGetSince time.Time
	// observedETag is the ETag of a remote response that the mirror saw while the draft was in stateBlank.
	observedETag string
	// object is the response that identified the version, without its body. hasFullMetadata is true if that
	// response was for the whole object, and so includes the object's checksum.
	object          objectstore.GetResult
	hasFullMetadata bool
}

// participants lists the feeds, readers and download that are using a draft.
type participants struct {
	feeds            []*Feed
	readers          []*Reader
	pendingRanges    []int64 // the first offsets of the ranged GETs of reads that wait for their responses
	isDownloading    bool    // a download is filling the draft
	isVerifying      bool    // a call of Verify is running
	hasCompletedRead bool    // a read has finished its range, so keep the draft for later ranges
	// feedFailure is the error of the last failed GET. It is reported to a reader that cannot continue.
	feedFailure error
}

// setState moves the draft to the following state or to stateFailed. d.mu is held.
func (d *Draft) setState(next state) {
	invariants.Check(d.state != stateInstalled && (next == d.state+1 || next == stateFailed), "the draft of %q goes from state %d to %d", d.path, d.state, next)
	d.state = next
}

// update runs edit with d.mu held, and then wakes the goroutines that are blocked in await.
func (d *Draft) update(edit func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	edit()
	if d.changed != nil {
		close(d.changed)
		d.changed = nil
	}
}

// checkUnderLock evaluates condition with d.mu held.
func (d *Draft) checkUnderLock(condition func() bool) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return condition()
}

// await waits until condition, evaluated with d.mu held, is true. It returns false if ctx ends or limit passes
// first. A zero limit means no limit. The limit is measured in real time, not on the mirror's clock, like a
// client's own timeout.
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

// isUsable reports whether the draft may still become a copy. d.mu is held.
func (d *Draft) isUsable() bool { return d.state == stateOpen && !d.isRetired }

// acceptsReaders reports whether a new read may take bytes from the draft. d.mu is held.
func (d *Draft) acceptsReaders() bool { return d.isUsable() && d.content.mismatch == nil }

// willBeInstalledSoon reports whether the draft is being installed on a disk that is fast enough to wait for. d.mu
// is held.
func (d *Draft) willBeInstalledSoon() bool { return d.state == stateInstalling && !d.isDiskLagging }

// hasAllBytes reports whether the draft's file holds the whole object. d.mu is held.
func (d *Draft) hasAllBytes() bool { return d.content.present.firstMissing(0) == d.object.Meta.Size }

// sizeAndIdleness returns how many bytes the draft holds, and whether the draft is open but has no feed or
// download.
func (d *Draft) sizeAndIdleness() (size int64, isIdle bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.content.present.size(), d.isUsable() && !d.isDownloading && len(d.feeds) == 0
}

// CountBytes returns how many bytes of the object the draft holds.
func (d *Draft) CountBytes() int64 {
	size, _ := d.sizeAndIdleness()
	return size
}

// Begin ensures that the draft is open for the object version in response. The first call creates the temporary
// file. isWholeObject is true if the request had no range. The error is source.ErrReplaced if the draft holds
// another version, ErrNotKept if the policy admits no copy, or a disk error.
func (d *Draft) Begin(ctx context.Context, response *objectstore.GetResult, isWholeObject bool) error {
	d.RetireIfDifferent(response.Meta)
	first := false
	d.update(func() {
		first = d.state == stateBlank && !d.isRetired
		if first {
			d.setState(stateStaging)
			d.content.sums = local.NewSums(response.Meta.Size)
		}
		if first || isWholeObject && !d.hasFullMetadata && source.SameVersion(d.object.Meta, response.Meta) {
			d.object, d.hasFullMetadata = *response, isWholeObject
			d.object.Body = nil
			d.object.Attributes = response.Attributes.Clone()
		}
	})
	if first {
		d.createFile(ctx, response.Meta.Size)
	}
	if !d.await(ctx, 0, func() bool { return d.state != stateStaging }) {
		return ctx.Err()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isUsable() && source.SameVersion(d.object.Meta, response.Meta) {
		return nil
	}
	return cmp.Or(d.failure, source.ErrReplaced)
}

// createFile creates the draft's temporary file, if the policy admits an object of this size.
func (d *Draft) createFile(ctx context.Context, size int64) {
	staged, err := d.table.Stage(ctx, d.path, size)
	d.update(func() {
		d.files.staged = staged
		d.failure = cmp.Or(d.failure, err)
		if d.failure != nil {
			d.setState(stateFailed)
			return
		}
		d.setState(stateOpen)
	})
	if err != nil {
		d.Retire()
	}
}

// RetireIfDifferent retires the draft if a response of the remote shows another version of the object.
func (d *Draft) RetireIfDifferent(response objectstore.ObjectMeta) {
	d.mu.Lock()
	other := source.Differs(d.object.Meta, response)
	if d.state == stateBlank {
		other = d.observedETag != "" && d.observedETag != response.ETag
		d.observedETag = response.ETag
	}
	d.mu.Unlock()
	if other {
		d.Retire()
	}
}

// Version returns the metadata of the object version that the draft holds, and whether that version is known yet.
func (d *Draft) Version() (objectstore.ObjectMeta, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.object.Meta, d.state != stateBlank
}

// Retire hides the draft from new reads, and prevents its installation. If a concurrent installation wins the race,
// the copy is in the directory's index by the time Retire returns.
func (d *Draft) Retire() {
	var staged *local.StagedCopy
	d.update(func() {
		d.isRetired = true
		staged = d.files.staged
	})
	if staged != nil {
		staged.Revoke()
	}
	d.table.remove(d)
}

// Fail abandons the draft because of err. Its readers fall back to the remote.
func (d *Draft) Fail(err error) {
	d.update(func() {
		for _, f := range d.feeds {
			if !f.isFollowedByOwner() || !leavesBytesValid(err) {
				f.stop()
			}
		}
		if d.state >= stateInstalling {
			return
		}
		if d.failure == nil && local.IsDiskError(err) {
			d.table.Dir.ErrorCounts.IOErrors.Add(1)
		}
		d.failure = err
		if d.state != stateStaging {
			d.setState(stateFailed)
		}
	})
	d.Retire()
}

// leavesBytesValid reports whether the bytes received so far can still be trusted after a draft has failed with
// this error.
func leavesBytesValid(failure error) bool {
	return local.IsDiskError(failure) || errors.Is(failure, ErrNotKept)
}

// FailAsCorrupt abandons the draft because its bytes may be corrupt. Reads that have already taken bytes from it
// fail.
func (d *Draft) FailAsCorrupt(err error) {
	d.update(func() {
		if d.state == stateOpen {
			d.content.resetCount++
			d.setState(stateFailed)
			d.failure = &StartOverError{Cause: err, ObjectChanged: true}
		}
	})
	d.Fail(&StartOverError{Cause: err, ObjectChanged: true})
}

// HasReaders reports whether the draft has readers.
func (d *Draft) HasReaders() bool {
	return d.checkUnderLock(func() bool { return len(d.readers) > 0 })
}

// HasPendingGet reports whether a GET of the whole object is waiting for its response.
func (d *Draft) HasPendingGet() bool {
	return d.checkUnderLock(func() bool { return !d.pendingGetSince.IsZero() })
}

// TryBeginPendingGet announces that the caller will GET the whole object, so that other callers wait for the
// response. It returns false if such a GET is already pending. Otherwise the caller must call EndPendingGet.
func (d *Draft) TryBeginPendingGet() (isLeader bool) {
	d.update(func() {
		isLeader = d.pendingGetSince.IsZero()
		if isLeader {
			d.pendingGetSince = d.table.Clock.Now()
		}
	})
	return isLeader
}

// EndPendingGet wakes the callers that wait for the GET announced by Table.Join or TryBeginPendingGet. ctx is the
// context of that GET. If the GET was not canceled and has not begun the draft, the draft is retired.
func (d *Draft) EndPendingGet(ctx context.Context) {
	if ctx.Err() == nil && d.checkUnderLock(func() bool { return d.state == stateBlank }) {
		d.Retire()
	}
	d.update(func() { d.pendingGetSince = time.Time{} })
}

// IsRetired reports whether the draft has been withdrawn from new reads and from installation.
func (d *Draft) IsRetired() bool { return d.checkUnderLock(func() bool { return d.isRetired }) }
