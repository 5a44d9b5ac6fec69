package seal

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

func TestAFileReadsBackWhatWasWrittenAndNothingElse(t *testing.T) {
	disk, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	cipher := NewKey().Files()
	f := NewFile(disk, cipher, "name")
	defer f.Close()
	random := rand.New(rand.NewPCG(1, 2))
	model := make([]byte, 40*plainBlock)
	var written [][2]int
	for i := range 200 {
		data := bytes.Repeat([]byte{byte(i)}, 1+random.IntN(3*plainBlock))
		at := random.IntN(len(model) - len(data))
		n, err := f.WriteAt(data, int64(at))
		if err != nil || n != copy(model[at:], data) {
			t.Fatal(n, err)
		}
		written = append(written, [2]int{at, at + n})
		span := written[random.IntN(len(written))]
		got := make([]byte, span[1]-span[0])
		_, err = f.ReadAt(got, int64(span[0]))
		if err != nil || !bytes.Equal(got, model[span[0]:span[1]]) {
			t.Fatalf("after write %d, %v reads wrong: %v", i, span, err)
		}
	}
	stored, err := os.ReadFile(disk.Name())
	if err != nil || bytes.Contains(stored, bytes.Repeat([]byte{199}, 16)) {
		t.Errorf("the disk has plain bytes, or %v", err)
	}
	_, renamed := NewFile(disk, cipher, "other").ReadAt(model[:1], 9*plainBlock)
	_, err = disk.WriteAt(stored[8*sealedBlock:][:sealedBlock], 9*sealedBlock)
	_, moved := f.ReadAt(model[:1], 9*plainBlock)
	if err != nil || !errors.Is(renamed, ErrOpen) || !errors.Is(moved, ErrOpen) {
		t.Errorf("another name: %v; a moved block: %v; %v", renamed, moved, err)
	}
}
