package programs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/iotest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestARefusedBatchNamesItsEditAndLeavesNothing(t *testing.T) {
	db, tree := openAt(t, newPath(t), nil)
	stale := write(t, tree, "/d/f", "old").Revision
	write(t, tree, "/d/f", "new")
	patch, err := stardust.Parse([]byte("color red"), stardust.DUST)
	ok(t, err)
	type B = *stardust.Batch
	for _, c := range []struct {
		code string
		edit func(B) error
	}{
		{"stale_revision", func(b B) error { return b.WriteFile("/d/f", nil, &stardust.PutOptions{ExpectedRevision: stale}) }},
		{"stale_revision", func(b B) error { return b.WriteFile("/gone", nil, &stardust.PutOptions{ExpectedRevision: stale}) }},
		{"stale_revision", func(b B) error { return b.Rename("/d/f", "/g", &stardust.RenameOptions{ExpectedRevision: stale}) }},
		{"stale_revision", func(b B) error { return b.Delete("/d/f", &stardust.DeleteOptions{ExpectedRevision: stale}) }},
		{"stale_revision", func(b B) error { return b.Patch("/d/f", patch, &stardust.PatchOptions{ExpectedRevision: stale}) }},
		{"stale_revision", func(b B) error { return b.Require("/d/f", stale) }},
		{"name_taken", func(b B) error { return b.RequireFree("/first") }},
		{"name_taken", func(b B) error { return b.WriteFile("/first", nil, &stardust.PutOptions{New: true}) }},
		{"name_taken", func(b B) error { return b.Mkdir("/d", &stardust.MkdirOptions{New: true}) }},
		{"name_taken", func(b B) error { return b.Rename("/first", "/d/f", &stardust.RenameOptions{New: true}) }},
		{"invalid_argument", func(b B) error { return b.Rename("/d", "/d/e", nil) }},
		{"invalid_argument", func(b B) error { return b.Delete("/", nil) }},
		{"invalid_argument", func(b B) error { return b.Mkdir("/a/../b", nil) }},
		{"is_a_directory", func(b B) error { return b.WriteFile("/d", nil, nil) }},
		{"not_a_directory", func(b B) error { return b.WriteFile("/first/f", nil, nil) }},
		{"not_empty", func(b B) error { return b.Delete("/d", nil) }},
		{"not_found", func(b B) error { return b.Require("/none", 0) }},
		{"io_error", func(b B) error { return b.Put("/g", iotest.ErrReader(io.ErrUnexpectedEOF), nil) }},
	} {
		before := infoOf(t, db)
		batch := tree.NewBatch(nil)
		ok(t, batch.WriteFile("/first", noise.Bytes(1, 1<<20), nil))
		_ = c.edit(batch) // which a careless program ignores
		_, err := batch.Commit()
		wantCode(t, err, c.code)
		edit, is := errors.AsType[*stardust.EditError](err)
		if !is || edit.Index != 1 || !strings.Contains(err.Error(), "edit 2 (") {
			t.Errorf("the second edit is not named: %v", err)
		}
		after := infoOf(t, db)
		if after.LastRevision != before.LastRevision || after.Chunks != before.Chunks || after.FileSize > before.FileSize+1<<19 {
			t.Errorf("%v: %+v became %+v", err, before, after)
		}
	}
}

func TestABatchEndsWithItsContextItsCommitOrItsDatabase(t *testing.T) {
	db, tree := openAt(t, newPath(t), nil)
	ctx, cancel := context.WithCancel(t.Context())
	canceled, committed, left := tree.WithContext(ctx).NewBatch(nil), tree.NewBatch(nil), tree.NewBatch(nil)
	for _, b := range []*stardust.Batch{canceled, committed, left} {
		ok(t, cmp.Or(b.WriteFile("/f", []byte("replaced"), nil), b.WriteFile("/f", []byte("kept"), nil)))
	}
	cancel()
	wantCode(t, errorOf(canceled.Commit()), "canceled")
	wantCode(t, errorOf(tree.Stat("/f")), "not_found")
	result, err := committed.Commit()
	ok(t, err)
	r := result.Records[0]
	if r.Revision != result.Revision || r.Size != 4 || infoOf(t, db).Payloads != 1 {
		t.Errorf("%+v, with %d payloads; want only the second content", result, infoOf(t, db).Payloads)
	}
	wantCode(t, committed.Mkdir("/d", nil), "closed")
	wantCode(t, errorOf(committed.Commit()), "closed")
	ok(t, db.Close())
	wantCode(t, errorOf(left.Commit()), "closed")
	wantCode(t, stardust.Tree{}.NewBatch(nil).Mkdir("/d", nil), "closed")
}

func TestABatchTakesManyEditsAndMoreContentThanMemory(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	db, tree := openAt(t, newPath(t), &stardust.Options{MemoryBudget: 8 << 20})
	large := noise.Bytes(1, 24<<20)
	batch := tree.NewBatch(nil)
	ok(t, batch.Put("/large", bytes.NewReader(large), nil))
	for i := range 10_000 {
		ok(t, batch.WriteFile(fmt.Sprint("/d/", i%100, "/", i), fmt.Append(nil, i), &stardust.PutOptions{Parents: true}))
	}
	write(t, tree, "/other", "is not held up")
	result, err := batch.Commit()
	ok(t, err)
	wantContent(t, tree, "/large", string(large))
	wantContent(t, tree, "/d/99/9999", "9999")
	ok(t, errorOf(history.TakeBack(t.Context(), db, result.Revision, nil)))
	wantHistory(t, "the undo", db, result.Revision, []plain{{"/other": {content: "is not held up"}}})

	batch = tree.NewBatch(nil)
	for range stardust.MaxEdits {
		ok(t, batch.RequireFree("/none"))
	}
	wantCode(t, batch.Put("/unread", iotest.ErrReader(io.ErrClosedPipe), nil), "invalid_argument")
}

func TestARestoreOfSeveralFilesIsOneCommit(t *testing.T) {
	db, tree := openAt(t, newPath(t), nil)
	write(t, tree, "/d/a", "a")
	write(t, tree, "/d/b", "b")
	then := write(t, tree, "/d/c", "c").Revision
	ok(t, tree.Delete("/d/c", nil))
	write(t, tree, "/d/a", "changed")
	last := write(t, tree, "/d/b", "changed").Revision
	ok(t, errorOf(history.Restore(t.Context(), db, then, "/d", "/d")))
	wantHistory(t, "the restore", db, last, []plain{{"/d": {}, "/d/a": {content: "a"}, "/d/b": {content: "b"}, "/d/c": {content: "c"}}})
}

func TestAPurgeFollowsAFileThroughASwap(t *testing.T) {
	for _, names := range [][2]string{{"/a", "/b"}, {"/b", "/a"}} {
		db, tree := openAt(t, newPath(t), nil)
		write(t, tree, "/stays", "stays")
		write(t, tree, "/a", "harmless")
		secret := write(t, tree, "/b", "first secret")
		write(t, tree, "/b", "second secret")
		ok(t, errorOf(tree.Transact(func(b *stardust.Batch) error {
			ok(t, b.Rename(names[0], "/third", nil))
			ok(t, b.Rename(names[1], names[0], nil))
			return b.Rename("/third", names[1], nil)
		})))
		ok(t, tree.Delete("/b", nil))
		ok(t, errorOf(db.Purge(t.Context(), []string{"/a"}, nil)))
		past, err := db.AsOf(secret.Revision)
		ok(t, err)
		content, err := past.Tree().ReadFile("/b")
		if err == nil {
			t.Errorf("the history still has %q", content)
		}
	}
}

func swapNames(t *testing.T, tree stardust.Tree, a, b string) {
	ok(t, errorOf(tree.Transact(func(batch *stardust.Batch) error {
		return cmp.Or(batch.Rename(a, "/third", nil), batch.Rename(b, a, nil), batch.Rename("/third", b, nil))
	})))
}

func TestAnEraseFollowsAFileThroughSwapsThatHaveExpired(t *testing.T) {
	for _, swaps := range []int{1, 3, 5} {
		for _, names := range [][2]string{{"/a", "/b"}, {"/b", "/a"}} {
			db, tree := openAt(t, newPath(t), nil)
			was, is := names[0], names[1]
			write(t, tree, "/stays", "stays")
			write(t, tree, is, "harmless")
			tagged := write(t, tree, was, "first secret").Revision
			ok(t, db.SetTag(t.Context(), "monday", tagged))
			for i := range swaps {
				write(t, tree, names[i%2], fmt.Sprint("secret ", i))
				swapNames(t, tree, "/a", "/b")
			}
			write(t, tree, is, "last secret")
			ok(t, tree.Delete(was, nil))
			ok(t, errorOf(db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})))

			wantCode(t, errorOf(db.Erase(t.Context(), was, nil)), "invalid_argument") // it lives on
			ok(t, errorOf(db.Erase(t.Context(), is, nil)))
			past, err := db.AsOf(tagged)
			ok(t, err)
			wantCode(t, errorOf(past.Tree().ReadFile(was)), "not_found")
			wantContent(t, past.Tree(), "/stays", "stays")
			wantSound(t, db)
		}
	}
}

func TestAPurgeTakesNoStrangerForASwappedFile(t *testing.T) {
	db, tree := openAt(t, newPath(t), nil)
	write(t, tree, "/alice/log.1", "")
	write(t, tree, "/alice/log", "hers")
	write(t, tree, "/bob/log", "his")
	ok(t, errorOf(tree.Transact(func(b *stardust.Batch) error {
		ok(t, b.Rename("/alice/log", "/alice/log.1", nil))
		ok(t, b.Rename("/bob/log", "/bob/log.1", nil))
		return b.WriteFile("/bob/log", nil, nil) // as empty as the file that Alice has dropped
	})))
	ok(t, errorOf(db.Purge(t.Context(), []string{"/alice"}, nil)))
	ok(t, errorOf(tree.ReadFile("/bob/log")))
}

func TestTheCallsByPath(t *testing.T) {
	_, tree := openAt(t, newPath(t), nil)
	first := write(t, tree, "a/f", "one")
	file, err := tree.OpenFile("/a/f")
	ok(t, err)
	defer file.Close()
	write(t, tree, "/a/f", "two")
	got, err := io.ReadAll(file)
	if string(got) != "one" || file.Info.Record != first {
		t.Errorf("the open file has %q as %+v: %v", got, file.Info, err)
	}
	ok(t, errorOf(tree.Rename("/a", "/b", nil)))
	var names []string
	for child, err := range tree.List("/b") {
		ok(t, err)
		names = append(names, child.Name)
	}
	if !slices.Equal(names, []string{"f"}) {
		t.Errorf("listed %q, want f", names)
	}
	r, err := nodes.ReadInto(tree, "/b/f", make([]byte, 2))
	if !errors.Is(err, io.ErrShortBuffer) || r.Size != 3 {
		t.Errorf("into a short buffer: %+v, %v", r, err)
	}
	wantCode(t, errorOf(tree.ReadFile("/b")), "is_a_directory")
	wantCode(t, errorOf(tree.ReadFile("/b/f/g")), "not_a_directory")
	wantCode(t, tree.Delete("/b/f", &stardust.DeleteOptions{ExpectedRevision: first.Revision}), "stale_revision")
	ok(t, tree.Delete("/b", &stardust.DeleteOptions{Recursive: true}))
	wantCode(t, errorOf(tree.ReadFile("/b/f")), "not_found")
}

func TestFSHasStoredTimesAndModes(t *testing.T) {
	_, tree := openAt(t, newPath(t), nil)
	stored := &stardust.FileAttributes{HasMode: true, Mode: 0o750, ModTime: time.Unix(1e9, 0)}
	ok(t, errorOf(tree.WriteFile("/stored", nil, &stardust.PutOptions{File: stored})))
	write(t, tree, "/d/plain", "text")
	ok(t, fstest.TestFS(tree.FS(), "stored", "d/plain"))
	info, err := fs.Stat(tree.FS(), "stored")
	if err != nil || info.Mode() != 0o750 || !info.ModTime().Equal(stored.ModTime) {
		t.Errorf("got %v, %v; want %+v", info, err, stored)
	}
	request := httptest.NewRequest(http.MethodGet, "/d/plain", nil)
	for _, want := range []int{http.StatusOK, http.StatusNotModified} {
		answer := httptest.NewRecorder()
		http.FileServerFS(tree.FS()).ServeHTTP(answer, request)
		if answer.Code != want {
			t.Errorf("status %d, want %d", answer.Code, want)
		}
		request.Header.Set("If-Modified-Since", answer.Header().Get("Last-Modified"))
	}
}
