package catalog

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
)

const (
	// packedVersion begins a record in the log that is compressed.
	packedVersion = 2
	// separatedVersion begins one whose digests were separated from its facts before that.
	separatedVersion = 3
	// leastPacked is the size from which a record is compressed: shorter ones do not
	// overflow their page.
	leastPacked = 4 << 10
	// maxUnpacked bounds what is allocated for a record. The largest of ours, a commit
	// of 4096 nodes with names of 4096 bytes, has about 17 MB, and attributes.
	maxUnpacked = 256 << 20
)

// packer compresses records for the log, and restores them. It may be used
// concurrently; encoder and decoder are made when they are first needed.
type packer struct {
	encoder func() (*zstd.Encoder, error)
	decoder func() (*zstd.Decoder, error)
}

func newPacker() *packer {
	return &packer{
		encoder: sync.OnceValues(func() (*zstd.Encoder, error) {
			return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
				zstd.WithWindowSize(1<<20), zstd.WithLowerEncoderMem(true), zstd.WithEncoderCRC(false))
		}),
		decoder: sync.OnceValues(func() (*zstd.Decoder, error) {
			return zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(maxUnpacked), zstd.WithDecoderLowmem(true))
		}),
	}
}

// packed returns a record in the form stored in the log: compressed, except the id and
// time at its beginning, when that is shorter.
func (p *packer) packed(record []byte, separated bool) ([]byte, error) {
	encoder, err := p.encoder()
	if err != nil {
		return nil, fmt.Errorf("compress a record: %w", err)
	}
	head, rest := splitRecord(record)
	out := append([]byte{packedVersion}, head[1:]...)
	var digests []byte
	if separated {
		out[0] = separatedVersion
		rest, digests = separate(rest)
	}
	out = encoder.EncodeAll(rest, binary.AppendUvarint(out, uint64(len(rest)+len(digests))))
	if len(digests) > 0 {
		out = encoder.EncodeAll(digests, out)
	}
	if len(out) >= len(record) {
		return record, nil
	}
	return out, nil
}

// record unpacks a record stored in the log. The result may share memory with kept.
func (p *packer) record(kept []byte) ([]byte, error) {
	if len(kept) == 0 || !isPacked(kept[0]) {
		return kept, nil
	}
	head, rest := splitRecord(kept)
	size, n := binary.Uvarint(rest)
	if n <= 0 || size > maxUnpacked {
		return nil, corrupt("malformed compressed transaction record")
	}
	decoder, err := p.decoder()
	if err != nil {
		return nil, fmt.Errorf("restore a record: %w", err)
	}
	out := append(make([]byte, 0, len(head)+min(int(size), 64*len(rest))), head...)
	out[0] = recordVersion
	out, err = decoder.DecodeAll(rest[n:], out)
	if err != nil || len(out)-len(head) != int(size) {
		return nil, corrupt("compressed transaction record: %d bytes of %d, %v", len(out)-len(head), size, err)
	}
	if kept[0] == separatedVersion {
		return appendJoined(slices.Clip(out[:len(head)]), out[len(head):])
	}
	return out, nil
}

func isPacked(version byte) bool { return version == packedVersion || version == separatedVersion }

// splitRecord returns a record's version, id and time, and the rest. The rest is empty
// for a malformed record.
func splitRecord(record []byte) (head, rest []byte) {
	d := recordDecoder{b: record}
	d.byte()
	d.uvarint()
	d.varint()
	if d.bad {
		return record, nil
	}
	return record[:len(record)-len(d.b)], d.b
}
