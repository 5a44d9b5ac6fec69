package slatedb_test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
)

// sstFixtures returns SlateDB's own SSTs, by the names of their files.
func sstFixtures(t testing.TB) map[string][]byte {
	t.Helper()
	ssts := map[string][]byte{}
	for _, codec := range []string{"none", "snappy", "zlib", "lz4", "zstd"} {
		data, err := os.ReadFile(filepath.Join("testdata", "f-ssts", codec+".sst"))
		if err != nil {
			t.Fatal(err)
		}
		ssts[codec] = data
	}
	return ssts
}

func inspect(data []byte) error {
	return slateformat.Inspector{}.Inspect(bytes.NewReader(data), int64(len(data)))
}

func TestTheInspectorFindsAFlippedBitAnywhereInAnSST(t *testing.T) {
	for codec, data := range sstFixtures(t) {
		if err := inspect(data); err != nil {
			t.Fatalf("%s: %v", codec, err)
		}
		for at := range data {
			data[at] ^= 1 << (at % 8)
			err := inspect(data)
			data[at] ^= 1 << (at % 8)
			// The last two bytes are the format. Another one cannot be checked, so the ETag is.
			if err == nil || errors.Is(err, errors.ErrUnsupported) != (at >= len(data)-2) {
				t.Fatalf("%s, byte %d of %d: %v", codec, at, len(data), err)
			}
		}
	}
}

// brokenAt fails the reads that touch one byte.
type brokenAt struct {
	io.ReaderAt
	at int64
}

func (b brokenAt) ReadAt(p []byte, off int64) (int, error) {
	if off <= b.at && b.at < off+int64(len(p)) {
		return 0, os.ErrPermission
	}
	return b.ReaderAt.ReadAt(p, off)
}

func TestTheInspectorPassesOnTheErrorsOfTheDisk(t *testing.T) {
	data := sstFixtures(t)["none"]
	for at := int64(len(data)) - 1; at >= 0; at -= 50 {
		err := slateformat.Inspector{}.Inspect(brokenAt{bytes.NewReader(data), at}, int64(len(data)))
		if !errors.Is(err, os.ErrPermission) {
			t.Errorf("byte %d: %v", at, err)
		}
	}
}
