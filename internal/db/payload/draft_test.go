package payload

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/heap"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// TestPublishingLooksAtTheRowsThatAreThereThen stores a payload whose chunk is in
// the file already, and publishes it where no row names the chunk any more. That
// takes a copy of the record, and fails without the record.
func TestPublishingLooksAtTheRowsThatAreThereThen(t *testing.T) {
	p, other := newFixture(t, 64<<20), newFixture(t, 64<<20)
	data := noise.Bytes(1, 1000)
	p.upload(t, data)
	other.upload(t, noise.Bytes(2, 1000)) // takes the row id that the first store had
	d, late := p.draft(t, data), p.draft(t, data)
	defer d.Abandon()
	defer late.Abandon()
	old := d.chunks[0].existing.row
	if err := other.catalog.Write(t.Context(), d.Publish); err != nil || !d.chunks[0].hasOwnRecord() || d.chunks[0].location.Offset == old.Offset {
		t.Errorf("publish without the row: record at %d, %v", d.chunks[0].location.Offset, err)
	}
	if err := p.file.WriteAt(old.Offset, make([]byte, old.StoredSize)); err != nil {
		t.Fatal(err)
	}
	if err := newFixture(t, 64<<20).catalog.Write(t.Context(), late.Publish); !errors.Is(err, ErrGone) {
		t.Errorf("publish without the chunk: %v", err)
	}
}

// TestAnUploadThatFilledTheDiskGivesItBack checks that the space is released, including
// that of a partly written chunk.
func TestAnUploadThatFilledTheDiskGivesItBack(t *testing.T) {
	full := false
	p := newFixtureOn(t, 64<<20, func(op container.Op, do func() error) error {
		err := do()
		if full && op.Kind == container.OpWrite {
			return syscall.ENOSPC
		}
		return err
	})
	size := func() int64 {
		info, err := p.file.Stat()
		if err != nil {
			t.Fatal(err)
		}
		return info.Size()
	}
	before := size()
	u, err := p.NewUpload(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := u.Write(t.Context(), noise.Bytes(1, 100_000)); err != nil {
		t.Fatal(err)
	}
	full = true
	if _, err := u.Detach(t.Context()); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("on a full disk: %v", err)
	}
	u.Close()
	if after := size(); after != before {
		t.Errorf("the file has %d bytes, it had %d", after, before)
	}
}

// TestADraftPublishedTwiceKeepsItsRecords publishes a draft in a commit that succeeds
// but reports failure, then publishes it again.
func TestADraftPublishedTwiceKeepsItsRecords(t *testing.T) {
	p := newFixture(t, 64<<20)
	data := noise.Bytes(1, 1000)
	d := p.draft(t, data)
	for range 2 {
		if err := p.catalog.Write(t.Context(), d.Publish); err != nil {
			t.Fatal(err)
		}
	}
	before := p.taken()
	d.CloseAfterCommit()
	if after := p.taken(); after != before {
		t.Errorf("%d bytes of a published payload were freed", before-after)
	}
}

// TestOfTwoDraftsOfOneChunkOneRecordStays publishes equal payloads that were stored
// at the same time.
func TestOfTwoDraftsOfOneChunkOneRecordStays(t *testing.T) {
	p := newFixture(t, 64<<20)
	empty := p.taken()
	data := noise.Bytes(1, 100_000)
	first, second := p.draft(t, data), p.draft(t, data)
	one := (p.taken() - empty) / 2
	if err := errors.Join(p.commit(first), p.commit(second)); err != nil {
		t.Fatal(err)
	}
	first.CloseAfterCommit()
	second.CloseAfterCommit()
	if !second.published.Deduplicated || first.published.Deduplicated {
		t.Error("the second was not deduplicated, or the first was")
	}
	err := p.catalog.Read(t.Context(), catalog.LatestRevision, func(v *catalog.View) error {
		totals, err := v.ChunkTotals()
		if totals.Chunks != 1 {
			t.Errorf("%d chunks", totals.Chunks)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if taken := p.taken() - empty; taken < one || taken > one+one/2 {
		t.Errorf("%d bytes are taken, one record has %d", taken, one)
	}
}

// TestTheBudgetDoesNotLimitAPayloadsSize publishes 4 TiB of different chunks within the default
// budget, both divided by 128. The chunks get rows, but no bytes.
func TestTheBudgetDoesNotLimitAPayloadsSize(t *testing.T) {
	const scale, chunkSize = 128, 1 << 20
	const size int64 = 4 << 40 / scale
	p := newFixture(t, 256<<20/scale)
	d := newDraft(p.Store)
	d.published = Published{Digest: digest.Of(nil), Size: size}
	for at := int64(0); at < size; at += chunkSize {
		name := digest.Of(fmt.Append(nil, at))
		i, _ := d.assignPosition(d.reservePosition(), name)
		d.chunks[i] = draftChunk{digest: name, size: chunkSize, location: heap.Location{Offset: at + 1, Size: chunkSize, Stored: chunkSize}}
	}
	if held := p.MemoryInUse(); held != 0 {
		t.Errorf("the list of chunks takes %d bytes of the budget", held)
	}
	if err := p.commit(d); err != nil {
		t.Fatal(err)
	}
	d.CloseAfterCommit()
	r := p.open(t, d.published)
	if last, err := r.locate(t.Context(), size-1); err != nil || last.row != size/chunkSize {
		t.Errorf("the last byte is in chunk %d: %v", last.row, err)
	}
}
