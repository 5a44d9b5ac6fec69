//go:build unix

package file_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust/objectstore"
)

func TestAnOverwrittenFileKeepsItsPermissions(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	s, body := open(t, dir, nil), objectstore.Bytes([]byte("new"))
	if _, err := s.Put(ctx, "source", body, nil); err != nil {
		t.Fatal(err)
	}
	for name, overwrite := range map[string]func() error{
		"put":  func() error { _, err := s.Put(ctx, "key", body, nil); return err },
		"copy": func() error { return s.Copy(ctx, "source", "key", nil) },
		"multipart": func() error {
			upload, err := s.PutMultipart(ctx, "key", nil)
			if err == nil {
				err = upload.PutPart(ctx, 1, body)
			}
			if err == nil {
				_, err = upload.Complete(ctx)
			}
			return err
		},
	} {
		for _, mode := range []fs.FileMode{0o600, 0o770} {
			key := filepath.Join(dir, "key")
			if err := errors.Join(os.WriteFile(key, nil, mode), os.Chmod(key, mode), overwrite()); err != nil {
				t.Fatal(err)
			}
			info, err := os.Stat(key)
			if err != nil {
				t.Fatal(err)
			}
			if info.Mode() != mode || info.Size() != body.Size() {
				t.Errorf("%s over %v: %v, %d bytes", name, mode, info.Mode(), info.Size())
			}
		}
	}
}
