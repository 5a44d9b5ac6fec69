package history_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

func TestACursorFromALostPastIsRefused(t *testing.T) {
	open := func(path string) *stardust.DB {
		db, _, err := stardust.OpenTree(path, nil)
		kit.Must(t, err)
		t.Cleanup(func() { _ = db.Close() })
		return db
	}
	commit := func(db *stardust.DB, name string) history.News {
		r, err := db.Tree().WriteFile(name, nil, nil)
		kit.Must(t, err)
		news, err := history.Wait(t.Context(), db, r.Revision, 0, nil)
		kit.Must(t, err)
		return news
	}
	db, backup := open(filepath.Join(t.TempDir(), "db")), filepath.Join(t.TempDir(), "backup")
	kept := commit(db, "kept")
	err := db.Backup(t.Context(), backup, nil)
	kit.Must(t, err)
	lost, restored := commit(db, "lost"), open(backup)
	for commits := range 3 {
		_, err := history.Wait(t.Context(), restored, lost.Cursor, 0, nil)
		if e, ok := errors.AsType[*stardust.Error](err); !ok || e.Code != stardust.CodeForgotten {
			t.Errorf("after %d new commits: %v", commits, err)
		}
		news, err := history.Wait(t.Context(), restored, kept.Cursor, 0, nil)
		if err != nil || len(news.Commits) != commits {
			t.Errorf("a cursor from before the backup gives %d commits, want %d: %v", len(news.Commits), commits, err)
		}
		commit(restored, fmt.Sprint(commits))
	}
}
