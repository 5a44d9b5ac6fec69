package mirror

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

// The problem: a download and any number of reads want the bytes of one object that is not local.
// No byte should cross the network twice, and none should cross it because of a reader who has left.
//
// A draft is the temporary file of one version of the object, and knows which bytes it has. A feed
// (feed.go) is a GET that writes into it. A download has a feed for each of its GETs. A read
// takes what the file has, waits for a feed that is about to bring the next bytes, or starts its own.
//
// The invariants:
//
//  1. All bytes of a draft are of the version that its first answer described.
//  2. The first feed to claim a byte writes it. If bytes turn out to be wrong, every read that
//     took any from the file fails.
//  3. A draft is installed only in its path's turn, after its checksum was compared.
//  4. A draft is retired by every write or delete of its path, and by every answer that shows
//     another version. A retired draft is never installed and gets no new users; its readers finish.
//  5. Whoever will use a draft acquires it before asking the remote, so that an answer which was
//     overtaken by a write meets a retired draft.

// draftState says what a draft's file is good for.
type draftState uint8

const (
	draftBlank      draftState = iota // no answer has described the object
	draftStaging                      // the file is being created
	draftOpen                         // it is read and written
	draftInstalling                   // it is being renamed, and cannot be read
	draftInstalled                    // or that has failed; only its readers are left
	draftFailed                       // it is of no use
)

var (
	errReplaced  = errors.New("the object was replaced or deleted while it was read")
	errTakenBack = errors.New("the download began again after some of its bytes were read")
)

// draft is a local copy in the making. It may be used concurrently. Its mutex is never held
// during I/O.
type draft struct {
	m    *Mirror
	path objectstore.Path
	room reservation

	users     int       // guarded by drafts.mu
	idleSince time.Time // likewise

	mu      sync.Mutex
	changed chan struct{} // closed at the next change; nil while nobody waits for one
	state   draftState
	retired bool
	failure error // in draftFailed
	// feedFailure is why the last GET broke, for a reader that then cannot go on.
	feedFailure error
	// askedAt is when a GET of the whole object began whose answer others may wait for; else zero.
	askedAt time.Time
	// seenETag is that of an answer which passed while the draft was blank.
	seenETag string
	// object is the answer that described the version, without its body. described says that it
	// was about the whole object, and so has its checksum.
	object    objectstore.GetResult
	described bool

	staged *local.Staged
	// In draftInstalled the readers that are left read the copy, or else the spare.
	copy  *local.OpenFile
	spare vfs.File
	// claimed bytes are written or being written, and present ones are written.
	claimed, present spans
	blocks           map[int64]uint32 // the checksums of the blocks that one feed wrote alone
	fedByReads       bool
	verified         bool // all bytes are present, and as right as can be known
	resets           int  // how often bytes were taken back
	worthKeeping     bool // a read has left its range here, for the ranges that follow

	feeds      []*feed
	readers    []*draftReader
	downloaded bool // a download is at work on it

	discarding, discarded bool
}

// change edits the draft and wakes those who wait for that.
func (d *draft) change(edit func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	edit()
	if d.changed != nil {
		close(d.changed)
		d.changed = nil
	}
}

// holds reports whether a condition on the draft holds now.
func (d *draft) holds(condition func() bool) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return condition()
}

// await waits until a condition on the draft holds, and reports whether it did before ctx ended
// and limit passed. Zero means no limit. It counts real time, as a client's own time-out does.
func (d *draft) await(ctx context.Context, limit time.Duration, condition func() bool) bool {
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
func (d *draft) usable() bool { return d.state == draftOpen && !d.retired }

// complete reports whether all bytes are present. d.mu is held.
func (d *draft) complete() bool { return d.present.skip(0) == d.object.Meta.Size }

// begin makes sure that the draft is open for the version of an answer; the first answer creates
// the file. whole says that the answer is about the whole object. The error is errReplaced if the
// draft is of another version, a NotLocal if the policy admits no copy, or that of the disk.
func (d *draft) begin(ctx context.Context, answer *objectstore.GetResult, whole bool) error {
	d.compare(answer.Meta)
	first := false
	d.change(func() {
		first = d.state == draftBlank && !d.retired
		if first {
			d.state = draftStaging
		}
		if first || whole && !d.described && sameVersion(d.object.Meta, answer.Meta) {
			d.object, d.described = *answer, whole
			d.object.Body = nil
			d.object.Attributes = answer.Attributes.Clone()
		}
	})
	if first {
		d.stage(ctx, answer.Meta.Size)
	}
	if !d.await(ctx, 0, func() bool { return d.state != draftStaging }) {
		return ctx.Err()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.usable() && sameVersion(d.object.Meta, answer.Meta) {
		return nil
	}
	return cmp.Or(d.failure, errReplaced)
}

// stage creates the file, if the policy admits an object of its size.
func (d *draft) stage(ctx context.Context, size int64) {
	var staged *local.Staged
	var err error = &NotLocal{d.path}
	if admitter, ok := d.m.policy.(Admitter); !ok || admitter.Admit(d.path, size) {
		staged, err = d.m.local.Stage(ctx, d.path)
	}
	d.change(func() {
		d.staged, d.blocks = staged, map[int64]uint32{}
		d.failure = cmp.Or(d.failure, err)
		d.state = draftOpen
		if d.failure != nil {
			d.state = draftFailed
		}
	})
	if err != nil {
		d.retire()
	}
}

// compare retires the draft if an answer shows another version.
func (d *draft) compare(answer objectstore.ObjectMeta) {
	d.mu.Lock()
	other := differs(d.object.Meta, answer)
	if d.state == draftBlank {
		other = d.seenETag != "" && d.seenETag != answer.ETag
		d.seenETag = answer.ETag
	}
	d.mu.Unlock()
	if other {
		d.retire()
	}
}

// version returns the version of the draft, and whether it has one yet.
func (d *draft) version() (objectstore.ObjectMeta, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.object.Meta, d.state != draftBlank
}

// retire ends the draft's use for new reads, and keeps it from being installed. If it was
// installed all the same, the copy is in the map by the time that retire returns.
func (d *draft) retire() {
	var staged *local.Staged
	d.change(func() {
		d.retired = true
		staged = d.staged
	})
	if staged != nil {
		staged.Revoke()
	}
	d.m.drafts.remove(d)
}

// fail gives the draft up. Its readers go on in the remote.
func (d *draft) fail(err error) {
	d.change(func() {
		if d.state >= draftInstalling {
			return
		}
		if d.failure == nil && isLocalFailure(err) {
			d.m.local.Tally.Errors.Add(1)
		}
		d.failure = err
		if d.state != draftStaging {
			d.state = draftFailed
		}
		for _, f := range d.feeds {
			f.stop()
		}
	})
	d.retire()
}

// spoil gives the draft up because its bytes may be wrong.
func (d *draft) spoil(err error) {
	d.change(func() {
		if d.state == draftOpen {
			d.resets++
			d.state = draftFailed
			d.failure = &startOverError{cause: err, changed: true}
		}
	})
	d.fail(&startOverError{cause: err, changed: true})
}

// takeBack forgets bytes that a download has found to be wrong, so that it can write them again.
// It reports false if reads have written to the draft too.
func (d *draft) takeBack(wrong span) (done bool) {
	d.change(func() {
		done = !d.fedByReads
		if done {
			d.resets++
			d.claimed.remove(wrong)
			d.present.remove(wrong)
			for block := wrong.from / local.BlockSize; block < local.BlockCount(wrong.to); block++ {
				delete(d.blocks, block)
			}
		}
	})
	return done
}

// install makes the verified draft the local copy. The path's turn is held. The error is
// errReplaced if the draft was retired.
func (d *draft) install(ctx context.Context) (e *local.Entry, err error) {
	blocks, err := d.blockSums()
	if err != nil {
		return nil, err
	}
	var object objectstore.GetResult
	d.change(func() {
		if !d.usable() {
			err = cmp.Or(d.failure, errReplaced)
			return
		}
		d.state, object = draftInstalling, d.object
	})
	if err != nil {
		return nil, err
	}
	// If the copy cannot be installed, this lets the readers finish all the same.
	var spare vfs.File
	if d.isRead() {
		spare, _ = d.m.local.FS.Open(d.staged.Temp) // without it they go on in the remote
	}
	e, err = d.staged.Install(ctx, local.Metadata{
		Size: object.Meta.Size, Modified: object.Meta.LastModified, ETag: object.Meta.ETag, Version: object.Meta.Version,
		Attributes: object.Attributes, Headers: object.Headers, Blocks: blocks,
	})
	if errors.Is(err, local.ErrRevoked) {
		err = errReplaced
	}
	d.room.release()
	// Opened within the turn, the copy lets its readers finish whatever is written next.
	var installed *local.OpenFile
	var unopened error
	if err == nil && d.isRead() {
		installed, unopened = d.m.local.Open(ctx, d.path, e)
	}
	d.change(func() {
		d.state, d.copy, d.spare = draftInstalled, installed, spare
		if installed == nil && (spare == nil || err == nil) {
			d.state, d.failure = draftFailed, cmp.Or(err, unopened)
		}
	})
	d.retire()
	return e, err
}

// isRead reports whether the draft has readers.
func (d *draft) isRead() bool {
	return d.holds(func() bool { return len(d.readers) > 0 })
}

// blockSums returns the checksums of all blocks of a complete draft. It reads those blocks that
// several feeds wrote.
func (d *draft) blockSums() ([]uint32, error) {
	object, _ := d.version()
	sums := make([]uint32, local.BlockCount(object.Size))
	for i := range sums {
		block := int64(i)
		d.mu.Lock()
		sum, known := d.blocks[block]
		d.mu.Unlock()
		if !known {
			var summer local.BlockSummer
			bytes := span{block * local.BlockSize, min((block+1)*local.BlockSize, object.Size)}
			if err := d.scan(bytes, summer.Write); err != nil {
				return nil, err
			}
			sum = summer.Sum()[0]
		}
		sums[i] = sum
	}
	return sums, nil
}

// scan shows present bytes to a function, piece by piece.
func (d *draft) scan(bytes span, see func([]byte)) error {
	buffer := d.m.downloads.buffer()
	defer d.m.downloads.buffers.Put(buffer)
	for at := bytes.from; at < bytes.to; at += copySize {
		p := (*buffer)[:min(copySize, bytes.to-at)]
		if n, err := d.staged.W.ReadAt(p, at); n < len(p) {
			return local.Fail("read the temporary file", d.path, err)
		}
		see(p)
	}
	return nil
}

// discard removes the temporary file, unless it was installed. Nobody writes to it any more.
func (d *draft) discard() {
	first := false
	d.change(func() {
		first = !d.discarding
		d.discarding = true
	})
	if !first {
		d.await(context.Background(), 0, func() bool { return d.discarded })
		return
	}
	if d.staged != nil {
		d.staged.Discard()
	}
	d.room.release()
	d.change(func() { d.discarded = true })
}
