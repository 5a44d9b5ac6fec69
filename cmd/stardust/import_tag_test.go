package main

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/history/reads"
)

func TestAnImportBesideABusyWriterTagsItsOwnCommit(t *testing.T) {
	w := newWorld(t, "import-tag")
	ctx, stop := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	defer writing.Wait()
	defer stop()
	writing.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			if _, err := w.db.Tree().WriteFile("/other", fmt.Append(nil, i), nil); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for night := range 10 {
		tag := fmt.Sprint("night", night)
		w.succeeds("import", w.file, w.local(map[string]string{"a": tag}), "/backup", "--tag", tag)
		revision, err := (*core.DB)(w.db).TagRevision(tag)
		w.must(err)
		tagged, err := reads.CommitAt(w.db, revision)
		w.must(err)
		if run := tagged.Run(); run == nil || run.Command != "import" {
			t.Errorf("%s names revision %d, which no import has made", tag, revision)
		}
	}
}
