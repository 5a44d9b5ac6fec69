package slateformat

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"os"
	"path/filepath"
	"testing"
)

// FuzzInspect mends the checksums of the info and the index, so that their parsers see the changes.
func FuzzInspect(f *testing.F) {
	names, err := filepath.Glob("../../../slatedb/testdata/f-ssts/*.sst")
	if err != nil || len(names) == 0 {
		f.Fatal("no SSTs: ", err)
	}
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(_ *testing.T, given []byte) {
		data := bytes.Clone(given)
		if len(data) > sstTrailer {
			end := uint64(len(data) - sstTrailer)
			offset := min(end, binary.BigEndian.Uint64(data[end:]))
			info := section{offset, end - offset}
			mendSum(data, info)
			footer, _, err := readInfo(bytes.NewReader(data), info)
			if err == nil {
				mendSum(data, footer[1])
			}
		}
		_ = Inspector{}.Inspect(bytes.NewReader(data), int64(len(data))) // it must end, and not panic
	})
}

func mendSum(data []byte, s section) {
	if s.length >= crc32.Size {
		sumAt := s.end() - crc32.Size
		binary.BigEndian.PutUint32(data[sumAt:], crc32.ChecksumIEEE(data[s.offset:sumAt]))
	}
}
