package slateformat

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"io"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

// The values of Compression, in SlateDB's schema.
const (
	uncompressed Compression = iota
	snappyCompressed
	zlibCompressed
	lz4Compressed
	zstdCompressed
)

var errUndecodable = errors.New("the section cannot be decompressed")

// decode decompresses a section of an SST, to at most maxSection bytes.
func (c Compression) decode(data []byte) ([]byte, error) {
	switch c {
	case uncompressed:
		return data, nil
	case snappyCompressed:
		return decodeSnappy(data)
	case zlibCompressed:
		r, err := zlib.NewReader(bytes.NewReader(data))
		if err != nil {
			return nil, err
		}
		return io.ReadAll(io.LimitReader(r, maxSection)) // one that is cut does not verify
	case lz4Compressed:
		return decodeLZ4(data)
	case zstdCompressed:
		decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxSection))
		if err != nil {
			return nil, err
		}
		defer decoder.Close()
		return decoder.DecodeAll(data, nil)
	}
	return nil, errUndecodable
}

func decodeSnappy(data []byte) ([]byte, error) {
	size, err := s2.DecodedLen(data)
	if err != nil || size > maxSection {
		return nil, errUndecodable
	}
	return s2.Decode(nil, data)
}

// decodeLZ4 decodes an LZ4 block after its size in four bytes. The library reads one by way of S2, a
// superset of Snappy.
func decodeLZ4(data []byte) ([]byte, error) {
	if len(data) < 4 || binary.LittleEndian.Uint32(data) > maxSection {
		return nil, errUndecodable
	}
	size := binary.LittleEndian.Uint32(data)
	const slack = 64 // the converter wants room beyond what it writes
	converted := binary.AppendUvarint(make([]byte, 0, s2.MaxEncodedLen(int(size))+2*len(data)+slack), uint64(size))
	converted, _, err := new(s2.LZ4Converter).ConvertBlock(converted, data[4:]) //nolint:staticcheck // its successor would be one more module
	if err != nil {
		return nil, err
	}
	return decodeSnappy(converted)
}
