package tarfile

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stardustdb/stardust/internal/transfer"
)

// TestACutArchiveIsNoticedWhereverItIsCut includes cuts between two entries, which
// leave no entry incomplete.
func TestACutArchiveIsNoticedWhereverItIsCut(t *testing.T) {
	var whole bytes.Buffer
	w := tar.NewWriter(&whole)
	for i, size := range []int{0, 1, 511, 512, 513, 0, 1024} { // zeros, like the end mark
		if err := w.WriteHeader(&tar.Header{Name: fmt.Sprint(i), Size: int64(size), Mode: 0o600}); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write(make([]byte, size)); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	read := func(from io.Reader) error {
		a := NewArchive(from)
		for {
			if _, err := a.Next(); err != nil {
				return err
			}
			if _, err := io.Copy(io.Discard, a); err != nil {
				return err
			}
		}
	}
	end := whole.Len() - tarBlock // one block of the mark is enough
	for n := 0; n <= whole.Len(); n += 64 {
		err := read(iotest.HalfReader(bytes.NewReader(whole.Bytes()[:n])))
		if cut := n < end; cut == errors.Is(err, io.EOF) && n%tarBlock == 0 || err == nil {
			t.Errorf("%d of %d bytes: %v", n, whole.Len(), err)
		}
	}
}

func TestWhatIsNoArchiveIsNamed(t *testing.T) {
	for text, want := range map[string]string{
		"\x1f\x8b\x08\x00 and so on":  "the archive is compressed: send it through gzip -dc first",
		"a text":                      "the input is not a tar archive",
		strings.Repeat("a text", 200): "the input is not a tar archive",
	} {
		var source *transfer.SourceError
		if _, err := NewArchive(strings.NewReader(text)).Next(); !errors.As(err, &source) || err.Error() != want {
			t.Errorf("%.10q: %v, want %s", text, err, want)
		}
	}
}

// sparseArchive has a sparse file of each size, with one byte in it.
func sparseArchive(t *testing.T, sizes ...int64) io.Reader {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, size := range sizes {
		// tar.Writer leaves out sparse records, so they get their names afterward.
		records := map[string]string{"GNU.SPARSE.size": fmt.Sprint(size), "GNU.SPARSE.numblocks": "1", "GNU.SPARSE.map": "0,1"}
		if err := w.WriteHeader(&tar.Header{Name: "f", Size: 1, PAXRecords: records}); err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(w, "x"); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return strings.NewReader(strings.ReplaceAll(b.String(), "SPARSE", "sparse"))
}

func TestSparseFilesAreBoundedInAll(t *testing.T) {
	if _, err := Check(sparseArchive(t, 1<<60)); err == nil || !strings.Contains(err.Error(), "1 TiB") {
		t.Errorf("an exabyte: %v", err)
	}
	whole, err := Check(sparseArchive(t, maxSparse/2, maxSparse/2, 1))
	if err != nil {
		t.Fatal(err)
	}
	a := NewArchive(whole)
	for i, fits := range []bool{true, true, false} {
		if _, err := a.Next(); (err == nil) != fits || err == io.EOF {
			t.Errorf("file %d: %v", i, err)
		}
	}
}
