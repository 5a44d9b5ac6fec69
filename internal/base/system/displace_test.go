package system

import (
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
)

func TestOpenFindsAFileThatIsBeingDisplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	want(t, os.WriteFile(path, nil, 0o600), nil)
	var done atomic.Bool
	var reader sync.WaitGroup
	defer reader.Wait()
	defer done.Store(true)
	reader.Go(func() {
		for !done.Load() {
			f, err := Open(path)
			if err != nil {
				t.Error(err)
				return
			}
			_ = f.Close()
		}
	})
	for range 100 {
		held, err := Open(path)
		want(t, err, nil)
		want(t, os.WriteFile(path+".next", nil, 0o600), nil)
		want(t, Displace(path+".next", path), nil)
		want(t, held.Close(), nil)
	}
}
