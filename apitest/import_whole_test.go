package apitest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

func TestAFewChangesAmongManyFilesAreOneCommit(t *testing.T) {
	need.NoRace(t)
	db, files := open(t), numbered(18_000, "old")
	kit.Must(t, kit.ErrorOf(db.Tree().Import(t.Context(), files, "/", nil)))
	before, count := len(runsOf(t, db)), 0
	for name := range files {
		if count++; count <= 20 {
			files[name] = &fstest.MapFile{Data: []byte("new")}
		} else if count <= 40 {
			delete(files, name)
		}
	}
	files["added/deep/file"] = new(fstest.MapFile)
	report, err := db.Tree().Import(t.Context(), files, "/", &stardust.ImportOptions{Delete: true, Message: "few"})
	if commits := len(runsOf(t, db)) - before; err != nil || commits != 1 || report.Updated != 20 || report.Removed != 20 || report.Unchanged != 17_960 {
		t.Errorf("%d commits: %+v, %v", commits, report, err)
	}
}

func TestAnInterruptedImportChangesNoFileAndItsRerunReadsOnlyTheRest(t *testing.T) {
	need.NoRace(t)
	const shard = 6 << 20
	local := t.TempDir()
	for i := range uint64(3) {
		kit.Must(t, os.WriteFile(filepath.Join(local, fmt.Sprint("shard", i)), noise.Bytes(i, shard), 0o600))
	}
	options := withObjects()
	options.Now = func() time.Time { return time.Now().Add(time.Hour) } // so that the files have not just changed
	db := openAt(t, filepath.Join(t.TempDir(), "db"), options)
	kit.Must(t, kit.ErrorOf(db.Tree().WriteFile("prod/shard0", []byte("old"), &stardust.PutOptions{Parents: true})))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	sources := []stardust.ImportSource{{Local: local, Path: "prod"}}
	o := &stardust.ImportOptions{Workers: 1, IndexDir: t.TempDir(), Progress: func(p stardust.Progress) { cancelAfter(cancel, p.Bytes > 2*shard+shard/3) }}
	if _, err := db.Tree().ImportSources(ctx, sources, o); statusOf(err) != stardust.StatusCanceled {
		t.Fatal(err)
	}
	runs, err := (*core.DB)(db).UnfinishedRuns(latest(t, db))
	if got, _ := db.Tree().ReadFile("prod/shard0"); string(got) != "old" || len(runs) != 1 || err != nil {
		t.Errorf("the first shard has %d bytes, and the unfinished runs are %v, %v", len(got), runs, err)
	}
	reports := 0 // a read reports its progress many times
	o.Progress = func(p stardust.Progress) {
		if p.Bytes%shard != 0 && p.Bytes < 2*shard {
			reports++
		}
	}
	report, err := db.Tree().ImportSources(t.Context(), sources, o)
	if err != nil || report.Created+report.Updated != 3 {
		t.Fatalf("%+v, %v", report, err)
	}
	if localfs.KnowsInodes && reports > 0 {
		t.Error("the rerun has read the stored shards")
	}
}

// forgetting forgets all that it can when its second file is opened.
type forgetting struct {
	fstest.MapFS
	forget func()
}

func (f forgetting) Open(name string) (fs.File, error) {
	if name == "b" {
		f.forget()
	}
	return f.MapFS.Open(name)
}

func TestAForgetBesideAnImportLeavesWhatThatHasStored(t *testing.T) {
	need.NoRace(t)
	db := open(t)
	from := forgetting{fstest.MapFS{"a": {Data: make([]byte, 257<<20)}, "b": {}}, func() {
		kit.Eventually(t, "the first file is stored", func() bool {
			info, err := db.Info()
			return err != nil || info.Payloads > 0
		})
		if _, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1, Unnamed: true}); err != nil {
			t.Error(err)
		}
	}}
	report, err := db.Tree().Import(t.Context(), from, "/new/model", &stardust.ImportOptions{Workers: 1, Parents: true})
	if commits := len(runsOf(t, db)); err != nil || report.Created != 2 || commits != 1 {
		t.Errorf("%d commits: %+v, %v", commits, report, err)
	}
}

func TestTheFileSystemOfATreeFollowsItsLinks(t *testing.T) {
	link := func(target string) *fstest.MapFile {
		return &fstest.MapFile{Mode: fs.ModeSymlink, Data: []byte(target)}
	}
	db := open(t)
	kit.Must(t, kit.ErrorOf(db.Tree().Import(t.Context(), fstest.MapFS{
		"good/blobs/1": {Data: []byte("weights")}, "good/model/file": link("../blobs/1"), "good/alias": link("model"),
		"bad/out": link("../../x"), "bad/absolute": link("/good"), "bad/loop": link("loop"),
	}, "/", nil)))
	files := db.Tree().FS()
	good, err := fs.Sub(files, "good")
	kit.Must(t, err, fstest.TestFS(good, "blobs/1", "model/file"))
	content, errRead := fs.ReadFile(good, "alias/file")
	target, errLink := fs.ReadLink(good, "alias/file")
	if string(content) != "weights" || target != "../blobs/1" {
		t.Errorf("the content is %q, %v, and the target %q, %v", content, errRead, target, errLink)
	}
	for _, name := range []string{"bad/out", "bad/absolute", "bad/loop"} {
		if _, err := fs.Stat(files, name); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
