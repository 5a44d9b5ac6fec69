package salvage

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"

	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// OpenFunc opens what may be a copy of a payload, outside the damaged file.
type OpenFunc func(payload digest.Digest) (io.ReadSeekCloser, error)

// Content reads chunks from the damaged file, or from a copy if a plan has borrowed them there.
type Content struct {
	heap     *heap.Heap
	carried  map[digest.Digest]*heap.Heap // see Found
	open     OpenFunc
	borrowed map[digest.Digest]origin
}

// origin is where a payload has a chunk.
type origin struct {
	payload digest.Digest
	offset  int64
}

// piece is a chunk of a copy.
type piece struct {
	digest digest.Digest
	size   int64
}

// NewContent returns that of a damaged file. copies may be nil.
func NewContent(found *Found, damaged *heap.Heap, copies OpenFunc) *Content {
	return &Content{damaged, found.carried, copies, make(map[digest.Digest]origin)}
}

// Read fills data with a chunk that was found, and verifies it.
func (c *Content) Read(loc heap.Location, d digest.Digest, data []byte) error {
	at, borrowed := c.borrowed[d]
	if !borrowed {
		return cmp.Or(c.carried[d], c.heap).Read(loc, d, data)
	}
	from, err := c.open(at.payload)
	if err != nil {
		return err
	}
	defer from.Close()
	_, errSeek := from.Seek(at.offset, io.SeekStart)
	_, err = io.ReadFull(from, data)
	if err == nil && digest.Of(data) != d {
		err = fmt.Errorf("the copy of %s has changed during the repair", at.payload)
	}
	return cmp.Or(errSeek, err)
}

// cutCopy cuts the copy of a payload as an upload would. It returns nil unless it can read an intact one.
func (c *Content) cutCopy(payload digest.Digest) (pieces []piece) {
	if c.open == nil {
		return nil
	}
	from, err := c.open(payload)
	if err != nil {
		return nil
	}
	defer from.Close()
	sum := sha256.New()
	chunks := bufio.NewScanner(io.TeeReader(from, sum))
	chunks.Buffer(nil, 2*chunk.Max)
	chunks.Split(func(window []byte, final bool) (int, []byte, error) {
		if len(window) == 0 || len(window) < chunk.Max && !final {
			return 0, nil, nil
		}
		size := chunk.Cut(window, final)
		return size, window[:size], nil
	})
	for chunks.Scan() {
		pieces = append(pieces, piece{digest.Of(chunks.Bytes()), int64(len(chunks.Bytes()))})
	}
	if chunks.Err() != nil || digest.Digest(sum.Sum(nil)) != payload {
		return nil
	}
	return pieces
}
