package spool

import (
	"bytes"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestWhatWasWrittenIsReadBack(t *testing.T) {
	for name, dir := range map[string]string{"with a file": t.TempDir(), "without": filepath.Join(t.TempDir(), "missing")} {
		t.Setenv("TMPDIR", dir)
		t.Setenv("TMP", dir) // of Windows
		want := noise.Bytes(1, (memoryBlocks+3)*BlockSize+17)
		var s Spool
		for piece := range slices.Chunk(want, 50001) {
			_, _ = s.Write(piece) // it never fails
		}
		if inFile := s.blocks[memoryBlocks] == nil; inFile != (name == "with a file") {
			t.Errorf("%s: the first block after the bound is in a file: %v", name, inFile)
		}
		for _, at := range []int{len(want) - 100, 0, memoryBlocks*BlockSize - 1, (memoryBlocks + 1) * BlockSize} {
			got, err := io.ReadAll(io.NewSectionReader(&s, int64(at), math.MaxInt32))
			if err != nil || !bytes.Equal(got, want[at:]) {
				t.Errorf("%s: %d bytes from %d: %v", name, len(got), at, err)
			}
		}
		s.Close()
	}
}

func TestTheFileHasNoNameAndNothingReadable(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	var s Spool
	defer s.Close()
	_, _ = s.Write(bytes.Repeat([]byte("a secret"), (memoryBlocks+2)*BlockSize/8)) // it never fails
	if names, err := os.ReadDir(dir); err != nil || len(names) > 0 {
		t.Errorf("the directory has %v: %v", names, err)
	}
	stored, err := io.ReadAll(s.file)
	if err != nil || len(stored) < BlockSize || bytes.Contains(stored, []byte("secret")) {
		t.Errorf("the file has %d bytes, or shows them: %v", len(stored), err)
	}
	if _, err := s.file.WriteAt([]byte{^stored[5]}, 5); err != nil {
		t.Fatal(err)
	}
	if _, err := s.ReadAt(make([]byte, 1), memoryBlocks*BlockSize); err == nil {
		t.Error("a damaged block was read")
	}
}
