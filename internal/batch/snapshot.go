package batch

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"iter"

	"github.com/klauspost/compress/zstd"

	"github.com/stardustdb/stardust/internal/digest"
)

const (
	snapshotMagic = "SDs\x01"
	// SnapshotHeader is the size of an encoded Snapshot in bytes.
	SnapshotHeader = len(snapshotMagic) + 16 + 8 + 32 + 8
	// frameWindow bounds the memory that a frame of a snapshot asks for.
	frameWindow = 8 << 20
)

// Snapshot is the header of the object that holds a database as a batch left it. Two
// frames follow: the stubs of all batches up to that one, and an image of the tables.
type Snapshot struct {
	Identity Identity
	Number   int64         // of the batch
	Sum      digest.Digest // of its bytes
	Stubs    int64         // bytes of the first frame
}

// Encode returns the header's bytes.
func (s *Snapshot) Encode() []byte {
	out := append([]byte(nil), snapshotMagic...)
	out = append(out, s.Identity[:]...)
	out = appendInt(out, s.Number)
	out = append(out, s.Sum[:]...)
	return appendInt(out, s.Stubs)
}

// DecodeSnapshot decodes a header.
func DecodeSnapshot(b []byte) (*Snapshot, error) {
	if len(b) != SnapshotHeader || string(b[:3]) != snapshotMagic[:3] {
		return nil, corrupt("no snapshot")
	}
	if b[3] != snapshotMagic[3] {
		return nil, ErrNewer
	}
	s := new(Snapshot)
	d := decoder{rest: b[len(snapshotMagic):]}
	copy(s.Identity[:], d.take(16))
	s.Number = d.int()
	d.digest(&s.Sum)
	s.Stubs = d.int()
	if d.bad || s.Number < 1 || s.Stubs < 1 {
		return nil, corrupt("malformed snapshot")
	}
	return s, nil
}

// NewFrame returns a writer that compresses a frame of a snapshot. The caller closes
// it.
func NewFrame(w io.Writer) (io.WriteCloser, error) {
	return zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(1<<20), zstd.WithLowerEncoderMem(true))
}

// OpenFrame returns a reader that decompresses a snapshot frame. The caller closes it.
func OpenFrame(r io.Reader) (io.ReadCloser, error) {
	d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(frameWindow))
	if err != nil {
		return nil, corrupt("snapshot: %v", err)
	}
	return d.IOReadCloser(), nil
}

// AppendStub appends the part of a batch that neither the tables nor earlier
// batches have: all but its transactions, its tip, and the fields that follow
// from its place in the log.
func AppendStub(out []byte, b *Batch) []byte {
	stub := *b
	stub.Identity, stub.Number, stub.Previous, stub.Tip = Identity{}, 0, digest.Digest{}, Tip{}
	stub.Rows.Records = nil
	body := stub.body()
	out = binary.LittleEndian.AppendUint32(out, uint32(len(body)))
	return append(out, body...)
}

// DecodeStub decodes a stub, without its length.
func DecodeStub(b []byte) (*Batch, error) {
	if len(b) < fixedSize || string(b[:4]) != batchMagic || b[4] != 0 {
		return nil, corrupt("not a batch stub")
	}
	stub, err := decodeBody(b)
	switch {
	case err != nil:
		return nil, err
	case stub.Identity != Identity{}, stub.Number != 0, stub.Previous != digest.Digest{}, stub.Tip != Tip{}, len(stub.Rows.Records) > 0:
		return nil, corrupt("a stub has fields that belong only in a batch")
	}
	return stub, stub.checkRows()
}

// Stubs yields the stubs of a frame. A yielded error ends the iteration.
func Stubs(frame io.Reader) iter.Seq2[*Batch, error] {
	return func(yield func(*Batch, error) bool) {
		r, err := OpenFrame(frame)
		if err != nil {
			yield(nil, err)
			return
		}
		defer r.Close()
		buffered := bufio.NewReaderSize(r, 1<<16)
		var body bytes.Buffer
		for {
			stub, err := readStub(buffered, &body)
			if err == io.EOF || !yield(stub, err) || err != nil {
				return
			}
		}
	}
}

// readStub reads the next stub; io.EOF says that there is none.
func readStub(r io.Reader, body *bytes.Buffer) (*Batch, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err == io.EOF {
		return nil, io.EOF
	} else if err != nil {
		return nil, frameError(err)
	}
	n := int64(binary.LittleEndian.Uint32(size[:]))
	if n > MaxSize {
		return nil, corrupt("a stub of %d bytes", n)
	}
	body.Reset()
	if _, err := io.CopyN(body, r, n); err != nil {
		return nil, frameError(err)
	}
	return DecodeStub(body.Bytes())
}

// frameError says that a frame ends early or is damaged. An error of the source
// is returned as it is.
func frameError(err error) error {
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("%w: snapshot: %w", ErrCorrupt, err)
}
