package main

import (
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
)

// Another machine may make the same directories in a shared bucket at the same time.
func TestDirectoriesMayBeMadeByAnotherMeanwhile(t *testing.T) {
	db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	s := &open.Session{DB: db, Tree: db.Tree()}
	for i := range 50 {
		var all sync.WaitGroup
		for j := range 4 {
			all.Go(func() {
				if _, err := makeDirectories(s, fmt.Sprintf("%d/photos/%d", i, j)); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
	}
}
