package file_test

import (
	"testing"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
)

// open returns a store in dir that is closed with the test.
func open(t *testing.T, dir string, options *file.Options) *file.Store {
	t.Helper()
	s, err := file.Open(dir, options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return s
}

// excused returns what docs/reference/platforms.md says that a local store cannot do on this system.
func excused() map[string]string {
	tests := make(map[string]string)
	if system.Windows {
		tests["Path/odd ones are each their own object"] = "Windows refuses some names"
		tests["Path/never lead out of the store"] = "Windows refuses some names"
	}
	if need.UnderWine() {
		const stays = "Wine cannot replace an open file"
		tests["Get/a reader keeps its version when the object is replaced"] = stays
		tests["Race/of writers shows readers one version whole"] = stays
		tests["Race/of writers shows readers the attributes of the version"] = stays
	}
	return tests
}

func TestStoreConforms(t *testing.T) {
	need.SlowUnderWine(t)
	for name, options := range map[string]file.Options{
		"synced": {}, "not synced": {NoSync: true}, "minimum part size": {NoSync: true, MinPartSize: 2000},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			storetest.Run(t, func(t *testing.T) objectstore.Store { return open(t, t.TempDir(), &options) }, storetest.Features{
				NoKeyPaths: true, Folders: true, NoNesting: true, MaxSegment: 255, MinPartSize: options.MinPartSize, Excused: excused(),
			})
		})
	}
}
