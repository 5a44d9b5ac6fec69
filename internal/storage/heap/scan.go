package heap

import (
	"bytes"
	"context"
	"errors"
	"io"
	"iter"

	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// Found is a record that Scan found.
type Found struct {
	Location Location
	Digest   digest.Digest
	// Whole says that the chunk's bytes match its digest.
	Whole bool
}

// scanWindow is how many bytes Scan looks through at a time.
const scanWindow = 1 << 20

// Scan searches the whole file for records, without a catalog, to save what is left of
// a file. It finds records in use, records that no catalog references and older ones in
// free space, in the order of the file. The error is that of the disk or of ctx, and
// ends the search.
func (h *Heap) Scan(ctx context.Context) iter.Seq2[Found, error] {
	return func(yield func(Found, error) bool) {
		window := make([]byte, scanWindow+headerFixed)
		for from := int64(0); ; {
			if err := ctx.Err(); err != nil {
				yield(Found{}, err)
				return
			}
			n, err := h.file.ReadAt(window, from)
			if err != nil && !errors.Is(err, io.EOF) {
				yield(Found{}, err)
				return
			}
			next := from + scanWindow
			for i := 0; i < min(scanWindow, n); i = h.nextCandidate(window[:n], i+1) {
				found, err := h.scanAt(from+int64(i), window[i:n])
				if err != nil {
					yield(Found{}, err)
					return
				}
				if found == nil {
					continue
				}
				if !yield(*found, nil) {
					return
				}
				if found.Whole { // nothing else begins within it
					end := h.End(found.Location)
					next, i = max(next, h.aligned(end)), int(end-from)-1
				}
			}
			if n < len(window) && next >= from+int64(n) {
				return
			}
			from = next
		}
	}
}

// nextCandidate returns the first place from i on where a record may begin.
func (h *Heap) nextCandidate(window []byte, i int) int {
	if !h.dense || i >= len(window) {
		return int(h.aligned(int64(i)))
	}
	if h.sealer != nil { // any bytes may be a salt, but not the zeros of a hole
		zeros := len(window[i:]) - len(bytes.TrimLeft(window[i:], "\x00"))
		return i + max(0, zeros-seal.SaltSize)
	}
	skipped, _, _ := bytes.Cut(window[i:], []byte(anyMagic))
	return i + len(skipped)
}

// scanAt returns the record that begins at off, or nil when none does.
func (h *Heap) scanAt(off int64, p []byte) (*Found, error) {
	if h.sealer != nil {
		first := h.sealer.unveil(p)
		p = first[:]
	}
	if loc, ok := h.peekShort(off, p); ok {
		head, err := h.readHeader(loc, nil)
		if err != nil {
			return nil, notTheEnd(err) // nothing tells a damaged one from other bytes
		}
		return &Found{Location: loc, Digest: head.digest, Whole: true}, nil
	}
	size, packed, ok := peek(p)
	if !ok {
		return nil, nil
	}
	raw, err := h.readRawHeader(off, headerSize(size, packed))
	if err != nil {
		return nil, notTheEnd(err)
	}
	head, err := parseHeader(raw)
	if err != nil {
		return nil, nil // only looks like a record
	}
	found := &Found{Location: Location{off, size, head.stored()}, Digest: head.digest}
	_, err = h.loadChunk(found.Location, head.digest, make([]byte, head.stored()))
	if err != nil && !errors.Is(err, ErrCorrupt) {
		return nil, err
	}
	found.Whole = err == nil
	return found, nil
}

// readRawHeader reads the bytes of a header, of a given size.
func (h *Heap) readRawHeader(off, size int64) ([]byte, error) {
	if h.sealer != nil {
		raw, _, err := h.readSealed(off, size)
		return raw, err
	}
	raw := make([]byte, size)
	return raw, h.readFull(raw, off)
}

// notTheEnd drops an end-of-file error.
func notTheEnd(err error) error {
	if errors.Is(cutOff(err), ErrCorrupt) {
		return nil
	}
	return err
}
