package local

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/mirror/vfs"
)

func TestALockWithCredentialsBelongsToTheStoreThatHidesThem(t *testing.T) {
	name := filepath.Join(t.TempDir(), LockName)
	for _, identity := range []string{"gs://a?endpoint=http://u:planted@h", "gs://a?endpoint=http://u:xxxxx@h"} {
		lock, err := Lock(vfs.OS{}, name, identity, false)
		if err != nil {
			t.Fatal(err)
		}
		if err := lock.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Lock(vfs.OS{}, name, "gs://b", false); err == nil || strings.Contains(err.Error(), "planted") {
		t.Errorf("another remote: %v", err)
	}
}
