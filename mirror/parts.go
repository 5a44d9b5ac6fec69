package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/mirror/internal/stall"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

// localUpload stores the parts of a multipart upload on the local disk. Parts arrive concurrently and in any order,
// so each part's final offset is a guess. All parts are assumed to be as large as the first to arrive, and part n
// is written to the resulting offset in one shared temporary file. A part that does not fit its slot gets a
// separate file, and is copied at completion. If a guessed offset was wrong, which does not happen with common
// clients, all parts are copied to a new file.
type localUpload struct {
	dir           *local.Dir
	path          objectstore.Path
	creationOrder uint64 // orders the uploads by when they began
	attributes    objectstore.Attributes

	completedBytes atomic.Int64 // total size of the completed parts
	reservation    reservation

	mu               sync.Mutex
	partsFile        *local.StagedCopy
	formerPartsFiles []*local.StagedCopy // shared files that reviseAssumedPartSize has replaced
	assumedPartSize  int64               // the size that parts are assumed to have
	totalFileBytes   int64               // bytes reserved so far for temporary files
	usedPartSlots    map[int]bool
	activeWrites     map[int]int // the number of writes in progress, by part number
	partsByNumber    map[int]*localPart
	// hasRacingPartUploads is true if one part number was uploaded twice concurrently. It is then unknown which bytes
	// the remote has kept, so the object must be downloaded.
	hasRacingPartUploads bool
	diskErr              error // a local disk error that has aborted the upload
	survivesDiskFailure  bool  // Options.KeepUploads: a disk error sets isRemoteOnly, not diskErr
	isDiscarded          bool
	// isRemoteOnly is true once the local files have been discarded while the upload continues in the remote.
	isRemoteOnly        bool
	activeCompleteCalls int            // the number of Complete calls in progress
	lastUsed            time.Time      // when a part last began or ended, or a Complete last ended
	assembled           *assembledFile // the result of the last Complete, reused if that call is retried
}

// localPart is one part of a multipart upload, with its location in a temporary file.
type localPart struct {
	number int
	file   *local.StagedCopy // the upload's shared file, or a separate file for this part
	off    int64
	size   int64
	etag   string
	sums   *local.Sums
}

// newLocalUpload creates the local state and the shared temporary file of a multipart upload. With
// Options.KeepUploads, a disk failure returns nil and no error, and the upload continues in the remote only.
func (m *Mirror) newLocalUpload(ctx context.Context, path objectstore.Path, attributes objectstore.Attributes) (*localUpload, error) {
	d, keep := m.local, m.options.KeepUploads
	s, err := d.Stage(ctx, path)
	if err != nil {
		if keep && local.IsDiskError(err) {
			d.NoSpace.Record(path, err)
			return nil, nil
		}
		return nil, err
	}
	return &localUpload{
		dir: d, path: path, creationOrder: s.TempNumber, partsFile: s, survivesDiskFailure: keep, attributes: attributes.Clone(), reservation: reservation{m: m, path: path},
		usedPartSlots: map[int]bool{}, activeWrites: map[int]int{}, partsByNumber: map[int]*localPart{}, lastUsed: d.Files.Clock.Now(),
	}, nil
}

// putPart sends a part to the remote while writing it to the local disk, and records the part if both succeed. It
// returns the remote's error or a Local. After a Local, the caller must abort the upload.
func (p *localUpload) putPart(ctx context.Context, number int, body objectstore.Body, send func(objectstore.Body) (etag string, err error)) error {
	if err := body.Validate(); err != nil {
		return err
	}
	to, err := p.beginPart(ctx, number, body.Size())
	if err != nil {
		return err
	}
	if to == nil {
		_, err := send(body)
		return err
	}
	tee := &localTee{file: to.file, start: to.off, sums: to.sums}
	sent := tee.send(body, func(body objectstore.Body) (err error) {
		to.etag, err = send(body)
		return err
	})
	return p.endPart(to, sent, tee.err)
}

// beginPart reserves space for a part, and assigns its file and offset. It returns nil if the upload continues in
// the remote only.
func (p *localUpload) beginPart(ctx context.Context, number int, size int64) (*localPart, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.diskErr != nil:
		return nil, p.diskErr
	case p.isRemoteOnly:
		return nil, nil
	case p.isDiscarded:
		return nil, objectstore.ErrUploadNotFound
	}
	p.lastUsed = p.dir.Files.Clock.Now()
	if !p.growReservation(size) {
		return nil, nil
	}
	to := &localPart{number: number, size: size, sums: local.NewSums(size)}
	if err := p.assignFile(ctx, to); err != nil {
		return nil, p.recordDiskFailure(err)
	}
	if p.activeWrites[number]++; p.activeWrites[number] > 1 {
		p.hasRacingPartUploads = true // the remote decides which of the concurrent uploads of this part it keeps
	}
	return to, nil
}

// assignFile sets the file and offset of the part to: its slot in the shared file if possible, or else a separate
// file. The error is a Local. p.mu is held.
func (p *localUpload) assignFile(ctx context.Context, to *localPart) (err error) {
	if p.assumedPartSize == 0 {
		p.assumedPartSize = to.size
	}
	if err := p.reviseAssumedPartSize(ctx, to); err != nil {
		return err
	}
	if p.usedPartSlots[to.number] || to.size > p.assumedPartSize || p.partsFile.IsFinished {
		to.file, err = p.dir.Stage(ctx, p.path)
		if err == nil {
			to.file.ReleaseName()
		}
		return err
	}
	p.usedPartSlots[to.number] = true
	to.file, to.off = p.partsFile, int64(to.number-1)*p.assumedPartSize
	return nil
}

// reviseAssumedPartSize starts a new shared file with larger slots if the second part to arrive shows that the first
// was the upload's short last part. The first part keeps the old file. p.mu is held.
func (p *localUpload) reviseAssumedPartSize(ctx context.Context, second *localPart) error {
	if len(p.usedPartSlots) != 1 || second.size <= p.assumedPartSize || p.partsFile.IsFinished || slices.Collect(maps.Keys(p.usedPartSlots))[0] <= second.number {
		return nil
	}
	s, err := p.dir.Stage(ctx, p.path)
	if err != nil {
		return err
	}
	p.partsFile.ReleaseName()
	p.formerPartsFiles = append(p.formerPartsFiles, p.partsFile)
	p.partsFile, p.assumedPartSize = s, second.size
	clear(p.usedPartSlots)
	return nil
}

// endPart records a part as completed if it was both sent and written, and discards it otherwise. sent is the
// remote's error, and written is the error of the local write.
func (p *localUpload) endPart(to *localPart, sent, written error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.activeWrites[to.number]--
	p.lastUsed = p.dir.Files.Clock.Now()
	switch {
	case (p.diskErr != nil || p.isDiscarded) && sent == nil:
		p.dropPart(to)
		return p.diskErr
	case sent != nil:
		p.dropPart(to)
		return sent
	case written != nil:
		p.dropPart(to)
		if !local.IsDiskError(written) {
			return written // reading the caller's body failed, not the disk
		}
		return p.recordDiskFailure(written)
	}
	if old := p.partsByNumber[to.number]; old != nil {
		p.completedBytes.Add(-old.size)
		p.dropPart(old)
	}
	p.partsByNumber[to.number] = to
	p.completedBytes.Add(to.size)
	return nil
}

// recordDiskFailure handles a local disk error during the upload. It returns the error for the caller, or nil if
// the upload continues in the remote only. p.mu is held.
func (p *localUpload) recordDiskFailure(err error) error {
	p.dir.NoSpace.Record(p.path, err)
	if !p.survivesDiskFailure {
		p.diskErr = err
		return err
	}
	p.dir.ErrorCounts.IOErrors.Add(1)
	p.isRemoteOnly = true
	p.discardLocked()
	return nil
}

// growReservation grows the upload's space reservation by more bytes. If the policy refuses, it discards the local
// files and returns false, and the upload continues in the remote only. p.mu is held.
func (p *localUpload) growReservation(more int64) bool {
	p.totalFileBytes += more
	if p.reservation.GrowTo(p.totalFileBytes) {
		return true
	}
	p.isRemoteOnly = true
	p.discardLocked()
	return false
}

// dropPart removes the temporary file of a part, unless the part is in the shared file.
func (p *localUpload) dropPart(x *localPart) {
	if x.file != p.partsFile {
		x.file.Discard()
	}
}

// hasActiveWrites reports whether any part is being written. p.mu is held.
func (p *localUpload) hasActiveWrites() bool {
	for _, n := range p.activeWrites {
		if n > 0 {
			return true
		}
	}
	return false
}

// completedParts returns the completed parts, sorted by part number.
func (p *localUpload) completedParts() []objectstore.Part {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := make([]objectstore.Part, 0, len(p.partsByNumber))
	for _, x := range p.partsByNumber {
		all = append(all, objectstore.Part{Number: x.number, ETag: x.etag, Size: x.size})
	}
	slices.SortFunc(all, func(a, b objectstore.Part) int { return a.Number - b.Number })
	return all
}

// discard removes the upload's local files and releases its reservation. p may be nil.
func (p *localUpload) discard() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.discardLocked()
}

// expire discards the local files if the upload has been idle since the given time, and reports whether it did. The
// upload stays open in the remote.
func (p *localUpload) expire(since time.Time) bool {
	if !p.mu.TryLock() {
		return false // the upload is in use
	}
	idle := !p.isDiscarded && p.activeCompleteCalls == 0 && !p.hasActiveWrites() && !p.lastUsed.After(since)
	if idle {
		p.isRemoteOnly, p.isDiscarded = true, true
	}
	p.mu.Unlock()
	if idle {
		p.removeFiles() // outside the lock, so that a returning client does not wait for the disk
	}
	return idle
}

// pin prevents the upload's local files from expiring until unpin is called.
func (p *localUpload) pin() (unpin func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.activeCompleteCalls++
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.activeCompleteCalls--
		p.lastUsed = p.dir.Files.Clock.Now()
	}
}

// discardLocked removes the upload's local files, unless they are already discarded. p.mu is held.
func (p *localUpload) discardLocked() {
	if !p.isDiscarded {
		p.isDiscarded = true
		p.removeFiles()
	}
}

// removeFiles removes the upload's temporary files and releases its reservation. Only the goroutine that set
// p.isDiscarded calls it, after which no other goroutine uses those files.
func (p *localUpload) removeFiles() {
	for _, number := range slices.Sorted(maps.Keys(p.partsByNumber)) {
		p.dropPart(p.partsByNumber[number])
	}
	if p.assembled != nil {
		p.assembled.file.Discard()
	}
	for _, s := range p.formerPartsFiles {
		s.Discard()
	}
	p.partsFile.Discard()
	p.reservation.Release()
}

// assembledFile is the temporary file of a whole object, assembled from the parts that a completion has selected.
type assembledFile struct {
	parts []*localPart
	file  *local.StagedCopy
	size  int64
	sums  *local.Sums
}

// hasParts reports whether all chosen parts are stored locally, with the same content as in the remote. p may be
// nil.
func (p *localUpload) hasParts(chosen []objectstore.Part) bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.hasPartsLocked(chosen)
}

func (p *localUpload) hasPartsLocked(chosen []objectstore.Part) bool {
	lacks := func(want objectstore.Part) bool {
		have := p.partsByNumber[want.Number]
		return have == nil || want.ETag != "" && have.etag != want.ETag
	}
	return p.diskErr == nil && !p.isDiscarded && !p.hasRacingPartUploads && !slices.ContainsFunc(chosen, lacks)
}

// assemble joins the chosen parts, in order, into one finished temporary file. It returns nil if the result could
// differ from the remote's object. The error is a Local. It may be called again, even with other parts. p remains
// responsible for discarding the file.
func (p *localUpload) assemble(ctx context.Context, chosen []objectstore.Part) (*assembledFile, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.hasPartsLocked(chosen) {
		return nil, p.diskErr
	}
	w := &assembledFile{parts: make([]*localPart, len(chosen))}
	// Reusing the shared file overwrites and truncates it, so it must hold no other part that is still needed.
	reuseSharedFile := len(chosen) == len(p.partsByNumber) && !p.hasActiveWrites() && !p.partsFile.IsFinished
	var reusedBytes int64
	for i, want := range chosen {
		have := p.partsByNumber[want.Number]
		if have.file == p.partsFile {
			reuseSharedFile = reuseSharedFile && have.off == w.size
			reusedBytes += have.size
		}
		w.parts[i] = have
		w.size += have.size
	}
	switch last := p.assembled; {
	case last != nil && slices.Equal(last.parts, w.parts):
		return last, nil
	case last != nil && last.file != p.partsFile:
		last.file.Discard()
		p.assembled = nil
	}
	if !reuseSharedFile {
		reusedBytes = 0
	}
	if !p.growReservation(w.size - reusedBytes) {
		return nil, nil
	}
	if err := p.joinParts(ctx, w, reuseSharedFile); err != nil {
		return nil, p.recordDiskFailure(err)
	}
	p.assembled = w
	return w, nil
}

// joinParts builds the file and the checksums of w. It uses the shared file if reuseSharedFile is true, and a new
// temporary file otherwise. p.mu is held.
func (p *localUpload) joinParts(ctx context.Context, w *assembledFile, reuseSharedFile bool) (err error) {
	w.file, w.sums = p.partsFile, local.NewSums(w.size)
	if !reuseSharedFile {
		w.file, err = p.dir.Stage(ctx, p.path)
		if err != nil {
			return err
		}
	}
	shared, err := p.openPartsFile(ctx)
	if err == nil {
		err = errors.Join(p.addParts(ctx, w, shared), shared.Close())
	}
	if err == nil {
		err = w.file.Flush(ctx)
	}
	if err == nil {
		err = w.file.Writer.Truncate(w.size)
	}
	err = local.WrapError("join the parts", p.path, err)
	if err == nil {
		err = w.file.Finish()
	}
	if err != nil && !reuseSharedFile {
		w.file.Discard()
	}
	return err
}

// openPartsFile returns a handle for reading the upload's shared temporary file. The caller closes the handle.
// p.mu is held.
func (p *localUpload) openPartsFile(ctx context.Context) (file vfs.File, err error) {
	if !p.partsFile.IsFinished {
		return nopCloserFile{p.partsFile.Writer}, nil
	}
	err = p.dir.Files.OpenWithRetry(ctx, func() (err error) {
		file, err = p.dir.FS.Open(p.partsFile.TempPath)
		return err
	})
	return file, err
}

// nopCloserFile wraps a file for reading, with a Close method that leaves the file open.
type nopCloserFile struct{ io.ReaderAt }

func (nopCloserFile) Close() error { return nil }

// addParts adds the data and checksums of each part to w. It does not read a part that is already at its final
// offset and aligned to checksum pieces.
func (p *localUpload) addParts(ctx context.Context, w *assembledFile, shared io.ReaderAt) error {
	var off int64
	for _, x := range w.parts {
		end := off + x.size
		aligned := off%local.PieceSize == 0 && (end%local.PieceSize == 0 || end == w.size)
		var err error
		switch {
		// writePathLock.finish has canceled the copy, since another operation needs the path
		case errors.Is(context.Cause(ctx), stall.ErrTooSlow):
			err = stall.ErrTooSlow
		case x.file == w.file && aligned:
			w.sums.Add(x.sums.PieceSums(0, x.size), off)
		case x.file == p.partsFile:
			err = w.readPart(x, shared, off)
		default:
			err = w.readPart(x, x.file.Writer, off)
		}
		if err != nil {
			return err
		}
		off = end
	}
	return nil
}

// readPart reads the part x from file, and verifies it against the checksums computed on its arrival. It adds the
// part to w's checksums at the offset off, and copies it there unless it is already in w's file.
func (w *assembledFile) readPart(x *localPart, file io.ReaderAt, off int64) error {
	buffer := make([]byte, min(source.CopyBufferSize, x.size))
	for done := int64(0); done < x.size; done += source.CopyBufferSize {
		data := buffer[:min(source.CopyBufferSize, x.size-done)]
		n, err := file.ReadAt(data, x.off+done)
		if n < len(data) {
			return fmt.Errorf("part %d: %w", x.number, cmp.Or(err, io.ErrUnexpectedEOF))
		}
		if !slices.Equal(x.sums.Contributions(data, done), x.sums.PieceSums(done, done+int64(n))) {
			return fmt.Errorf("part %d: %w", x.number, local.ErrTempFileCorrupt)
		}
		w.sums.Write(data, off+done)
		if x.file == w.file {
			continue
		}
		if err := w.file.Write(data, off+done); err != nil {
			return err
		}
	}
	return nil
}
