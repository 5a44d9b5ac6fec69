package file_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
)

// copyStore copies a directory, and gives each file the time that retime makes of its own.
func copyStore(t *testing.T, from string, retime func(time.Time) time.Time) string {
	t.Helper()
	to := t.TempDir()
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
	err := fs.WalkDir(os.DirFS(from), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		return os.Chtimes(filepath.Join(to, name), time.Time{}, retime(info.ModTime()))
	})
	if err != nil {
		t.Fatal(err)
	}
	return to
}

func TestACopiedStoreKeepsAttributesAndTags(t *testing.T) {
	original := t.TempDir()
	s := open(t, original, nil)
	for _, path := range []objectstore.Path{"kept", "renamed", "overwritten", "grown"} {
		for _, kind := range []string{"text/old", "text/new"} {
			put(t, s, path, "bytes", &objectstore.PutOptions{
				Attributes: objectstore.Attributes{ContentType: kind}, Tags: map[string]string{"kind": kind},
			})
		}
	}
	put(t, s, "plain", "bytes", nil)

	for name, retime := range map[string]func(time.Time) time.Time{
		"exact times":    func(at time.Time) time.Time { return at },
		"microseconds":   func(at time.Time) time.Time { return at.Truncate(time.Microsecond) },
		"seconds":        func(at time.Time) time.Time { return at.Truncate(time.Second) },
		"new times":      func(time.Time) time.Time { return time.Unix(1_900_000_000, 5) },
		"new plain ones": func(time.Time) time.Time { return time.Unix(1_900_000_000, 2) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := copyStore(t, original, retime)
			s := open(t, dir, nil)
			if err := s.Rename(t.Context(), "renamed", "moved", nil); err != nil {
				t.Fatal(err)
			}
			put(t, s, "overwritten", "other", nil)
			write(t, filepath.Join(dir, "grown"), "by another program")
			const kept, none = "text/new map[kind:text/new]", " map[]"
			for path, want := range map[objectstore.Path]string{"kept": kept, "moved": kept, "plain": none, "overwritten": none, "grown": none} {
				head, err := s.Get(t.Context(), path, &objectstore.GetOptions{Head: true})
				if err != nil {
					t.Fatal(err)
				}
				tags, err := s.Tags(t.Context(), path)
				if got := fmt.Sprint(head.Attributes.ContentType, " ", tags); err != nil || got != want {
					t.Errorf("%s has %q, %v; want %q", path, got, err, want)
				}
			}
		})
	}
}

func TestAnObjectIsCopiedOntoItself(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a"), []byte("text"), 0o600); err != nil {
		t.Fatal(err)
	}
	store, err := file.Open(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	if err := store.Copy(t.Context(), "a", "a", nil); err != nil {
		t.Error(err)
	}
}
