package container

import (
	"bytes"
	"io"
	"io/fs"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/noise"
)

// scratched cannot read its second page.
type scratched []byte

func (s scratched) ReadAt(p []byte, off int64) (int, error) {
	if off < 2*PageSize && off+int64(len(p)) > PageSize {
		return copy(p, s[off:max(off, PageSize)]), &fs.PathError{Op: "read", Err: syscall.EIO}
	}
	return bytes.NewReader(s).ReadAt(p, off)
}

func TestABadSectorCostsOnlyItsPage(t *testing.T) {
	file := scratched(noise.Bytes(1, 4*PageSize))
	want := bytes.Clone(file)
	clear(want[PageSize : 2*PageSize])
	for _, off := range []int64{1, PageSize, PageSize + 7, 2 * PageSize} {
		got := bytes.Clone(file)
		if n, err := readSkippingBadSectors(file, got, off); err != io.EOF || !bytes.Equal(got[:n], want[off:]) {
			t.Errorf("from %d: %d bytes, %v", off, n, err)
		}
	}
}
