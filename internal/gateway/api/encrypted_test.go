package api_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/api"
)

func TestAnEncryptedDatabaseHasNoPlainUploadAndResumesOlderOnes(t *testing.T) {
	db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{
		Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}, Encryption: &stardust.Encryption{Passphrase: "correct horse"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	half := strings.Repeat("secret", 2000)
	for name, first := range map[string]*stardust.DB{"secret": db, "secret of old": openDB(t)} {
		options := &api.Options{Uploads: t.TempDir()}
		base := serve(t, api.New(first, options), nil)
		upload := strings.TrimPrefix(begin(t, base, name, 2*len(half), nil), base)
		tus(t, "PATCH", base+upload, addition(0), strings.NewReader(half))
		for _, ending := range []string{".upload", ".part"} {
			stored, err := os.ReadFile(filepath.Join(options.Uploads, filepath.Base(upload)+ending))
			if err != nil || strings.Contains(string(stored), "secret") != (first != db) {
				t.Errorf("%s%s has %.40q, %v", name, ending, stored, err)
			}
		}
		restarted := serve(t, api.New(db, options), nil)
		tus(t, "PATCH", restarted+upload, addition(len(half)), strings.NewReader(half))
		got, err := fs.ReadFile(db.Tree().FS(), name)
		if err != nil || string(got) != half+half {
			t.Errorf("%s has %d bytes, %v", name, len(got), err)
		}
	}
}
