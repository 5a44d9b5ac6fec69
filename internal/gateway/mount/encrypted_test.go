//go:build linux

package mount

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func TestTheDraftsOfAnEncryptedDatabaseAreEncrypted(t *testing.T) {
	need.Ask(t, need.FUSE)
	dir := t.TempDir()
	db, err := stardust.Open(dir+"/db", &stardust.Options{
		Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}, Encryption: &stardust.Encryption{Passphrase: "correct horse"},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	f := &fixture{t: t, db: db, dir: t.TempDir()}
	f.start(nil)
	defer f.stop()
	file, err := os.Create(f.dir + "/file")
	if err != nil {
		t.Fatal(err)
	}
	content := bytes.Repeat([]byte("secret"), 100_000)
	_, errWrite := file.Write(content)
	var draft []byte
	descriptors, _ := filepath.Glob("/proc/self/fd/*")
	for _, descriptor := range descriptors {
		target, _ := os.Readlink(descriptor)
		if strings.HasPrefix(target, dir+"/.stardust-draft-") {
			draft, _ = os.ReadFile(descriptor)
		}
	}
	if len(draft) < len(content) || bytes.Contains(draft, []byte("secretsecret")) {
		t.Errorf("the draft has %d bytes: %.40q", len(draft), draft)
	}
	if err := errors.Join(errWrite, file.Sync(), file.Close()); err != nil {
		t.Fatal(err)
	}
	got, err := fs.ReadFile(db.Tree().FS(), "file")
	if err != nil || !bytes.Equal(got, content) {
		t.Errorf("stored %d bytes, %v", len(got), err)
	}
}
