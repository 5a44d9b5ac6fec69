package programs

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// namelessBytes returns the disk use of the open files that had a name in a directory.
func namelessBytes(t *testing.T, dir string) (sum int64) {
	descriptors, err := filepath.Glob("/proc/self/fd/*")
	ok(t, err)
	for _, descriptor := range descriptors {
		name, _ := os.Readlink(descriptor) // one was that of the listing
		var file syscall.Stat_t
		if strings.HasPrefix(name, dir) && syscall.Stat(descriptor, &file) == nil && file.Nlink == 0 {
			sum += file.Blocks * 512
		}
	}
	return sum
}

func TestAGuestsTemporaryFilesAreAboutAsLargeAsItsOpenDrafts(t *testing.T) {
	path, content := filepath.Join(kit.PlainDir(t), "db"), noise.Bytes(1, 1<<20)
	openAt(t, path, &stardust.Options{Shared: true})
	_, tree := openAt(t, path, &stardust.Options{Shared: true})
	for range 3 {
		ok(t, tree.NewBatch(nil).WriteFile("/open", content[:70<<10], nil))
		for range 6 {
			ok(t, errorOf(tree.Put("/overwritten", strings.NewReader(string(content)), nil)))
		}
	}
	kept := namelessBytes(t, filepath.Dir(path))
	if kept == 0 || kept > 1<<20 {
		t.Errorf("three open files of 70 KiB keep %d", kept)
	}
}
