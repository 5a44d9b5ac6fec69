package apitest

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// Locks belong to a descriptor, so a second DB on the file stands for another process.
func TestAnOpenFileKeepsItsContentInAnotherProcess(t *testing.T) {
	for name, size := range map[string]int{"one chunk": 3000, "many chunks": 5 << 20} {
		t.Run(name, func(t *testing.T) {
			must := func(_ any, err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			path := filepath.Join(t.TempDir(), "db")
			writer := openAt(t, path, withObjects())
			content := noise.Bytes(1, size)
			old := put(t, writer, "file", content)
			readOnly := withObjects()
			readOnly.ReadOnly = true
			file, err := openAt(t, path, readOnly).Tree().Open(old.Digest)
			must(nil, err)

			// The second version shares chunks with the open one, which so go in two steps.
			for _, next := range [][]byte{content[:size/2], noise.Bytes(2, size), noise.Bytes(3, size)} {
				put(t, writer, "file", next)
				must(writer.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}))
				report, err := writer.Compact(t.Context(), nil)
				if err != nil || !report.Unerased {
					t.Fatalf("a compaction beside the reader: %+v, %v", report, err)
				}
				must(nil, writer.Close())
				writer = openAt(t, path, withObjects())
			}
			got, err := io.ReadAll(file)
			if err != nil || !bytes.Equal(got, content) {
				t.Fatalf("read %d bytes of %d: %v", len(got), size, err)
			}

			must(nil, file.Close())
			report, err := writer.Compact(t.Context(), nil)
			if err != nil || report.Unerased {
				t.Fatalf("a compaction after the reader: %+v, %v", report, err)
			}
			clean(t, writer)
			image, err := os.ReadFile(path)
			must(nil, err)
			if bytes.Contains(image, content[size-64:]) || bytes.Contains(image, old.Digest[:]) {
				t.Error("the file still has the content or its digest")
			}
		})
	}
}
