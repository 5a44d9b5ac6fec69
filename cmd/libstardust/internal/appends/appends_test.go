package appends

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func open(t *testing.T) (*stardust.DB, stardust.Tree) {
	t.Helper()
	db, tree, err := stardust.OpenTree(filepath.Join(t.TempDir(), "db"), &stardust.Options{MemoryBudget: 32 << 20})
	must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db, tree
}

var must = kit.Must

func add(a *Appender, name, text string) error {
	_, err := a.Append(context.Background(), name, io.NewSectionReader(strings.NewReader(text), 0, int64(len(text))), stardust.PutOptions{Parents: true})
	return err
}

// A second Appender stands for another process, whose appends take no turns with the first one's.
func TestAppendsThatMeetAllArriveWhole(t *testing.T) {
	db, tree := open(t)
	appenders := []*Appender{New(db), New(db)}
	var want []string
	var all sync.WaitGroup
	for i := range 16 {
		line := strings.Repeat(fmt.Sprint(i, " "), 1+i%4*20_000) + "\n"
		want = append(want, line)
		all.Go(func() {
			if err := add(appenders[i%2], "logs/today", line); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	slices.Sort(want)
	content, err := tree.ReadFile("logs/today")
	got := slices.Sorted(strings.Lines(string(content)))
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%d lines, of which some differ: %v", len(got), err)
	}
}

func TestAnAppendFollowsWhatIsAtItsPathInTheEnd(t *testing.T) {
	db, tree := open(t)
	a := New(db)
	must(t, errors.Join(add(a, "log", "old"), tree.Delete("log", nil), add(a, "log", "new")))
	content, err := tree.ReadFile("log")
	if string(content) != "new" {
		t.Errorf("got %q, %v; want new", content, err)
	}
	_, err = tree.Mkdir("logs", nil)
	must(t, err)
	if err := add(a, "logs", "late"); !errors.Is(err, stardust.StatusInvalidArgument) {
		t.Errorf("an append to a directory: %v", err)
	}
}

// meanwhile is content whose first read has an effect.
type meanwhile struct {
	io.ReaderAt
	once func()
}

func (m meanwhile) ReadAt(p []byte, at int64) (int, error) {
	m.once()
	return m.ReaderAt.ReadAt(p, at)
}

func TestAnAppendKeepsTheFileThatAMovedDirectoryBrings(t *testing.T) {
	db, tree := open(t)
	_, err := tree.Transact(func(b *stardust.Batch) error {
		parents := &stardust.PutOptions{Parents: true}
		return errors.Join(b.WriteFile("live/f", []byte("live"), parents), b.WriteFile("next/f", []byte("next"), parents))
	})
	must(t, err)
	swap := sync.OnceFunc(func() {
		_, err := tree.Transact(func(b *stardust.Batch) error {
			return errors.Join(b.Rename("live", "old", nil), b.Rename("next", "live", nil))
		})
		must(t, err)
	})
	more := io.NewSectionReader(meanwhile{strings.NewReader("!"), swap}, 0, 1)
	_, err = New(db).Append(t.Context(), "live/f", more, stardust.PutOptions{})
	must(t, err)
	got, err := tree.ReadFile("live/f")
	must(t, err)
	if string(got) != "next!" {
		t.Errorf("got %q", got)
	}
}

func TestAnUploadHealsASmallFileThatWasAppendedTo(t *testing.T) {
	path, content := filepath.Join(t.TempDir(), "db"), noise.Bytes(1, 20_000)
	db, _, err := stardust.OpenTree(path, nil)
	must(t, err, add(New(db), "log", string(content[:10])), add(New(db), "log", string(content[10:])), db.Close())
	file, err := os.ReadFile(path)
	must(t, err)
	file[bytes.Index(file, content[17_000:17_032])]++
	must(t, os.WriteFile(path, file, 0o600))
	db, tree, err := stardust.OpenTree(path, nil)
	must(t, err)
	defer db.Close()
	_, damage := tree.ReadFile("log")
	_, err = tree.WriteFile("again", content, nil)
	must(t, err)
	got, err := tree.ReadFile("log")
	if damage == nil || err != nil || !bytes.Equal(got, content) {
		t.Errorf("at first %v, and then %v", damage, err)
	}
}

func TestAnAppendBesideASteadyWriterSucceedsAtItsSecondTry(t *testing.T) {
	db, tree := open(t)
	overtaken := 0
	overtake := func() {
		if overtaken == 5 {
			return
		}
		if ctx, leave := core.Tree(tree).AdmitIfFree(1); leave != nil {
			defer leave()
			_, err := tree.WithContext(ctx).WriteFile("log", fmt.Append(nil, overtaken), nil)
			must(t, err)
			overtaken++
		}
	}
	more := io.NewSectionReader(meanwhile{strings.NewReader("!"), overtake}, 0, 1)
	_, err := New(db).Append(t.Context(), "log", more, stardust.PutOptions{})
	must(t, err)
	got, err := tree.ReadFile("log")
	if string(got) != "0!" {
		t.Errorf("got %q, %v; want 0!", got, err)
	}
}
