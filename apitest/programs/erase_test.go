package programs

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore/file"
)

// holders returns the files beneath a directory that have a piece of a secret. Random bytes are never compressed.
func holders(t *testing.T, dir, secret string) (names []string) {
	t.Helper()
	ok(t, filepath.WalkDir(dir, func(path string, entry os.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || strings.HasSuffix(path, "-shm") { // Windows locks that one
			return err
		}
		data, err := os.ReadFile(path)
		piece := min(len(secret), 16)
		for _, at := range []int{0, (len(secret) - piece) / 2, len(secret) - piece} {
			if bytes.Contains(data, []byte(secret[at:at+piece])) {
				names = append(names, path)
				break
			}
		}
		return err
	}))
	return names
}

func wantErased(t *testing.T, dir string, secrets ...string) {
	t.Helper()
	for _, secret := range secrets {
		names := holders(t, dir, secret)
		if names != nil {
			t.Errorf("%v still have %.16q", names, secret)
		}
	}
}

func erase(t *testing.T, db *stardust.DB, path string, options *stardust.EraseOptions) (reasons string) {
	t.Helper()
	report, err := db.Erase(t.Context(), path, options)
	ok(t, errorOf(kit.Purged(report, err)))
	staysForGood := false
	for _, stay := range report.Stays {
		reasons += fmt.Sprint("(", stay.Reason, stay.Path, ")")
		staysForGood = staysForGood || stay.Reason != stardust.StayUncompacted && stay.Reason != stardust.StayInUse
	}
	if isDryRun := options != nil && options.DryRun; (err != nil) != (staysForGood && !isDryRun) {
		t.Errorf("an erase that leaves %q returns %v", reasons, err)
	}
	return reasons
}

func TestAnEraseLeavesNoByteInTheFileOrTheBucket(t *testing.T) {
	for _, role := range []string{"alone", "holder", "guest", "successor"} {
		t.Run(role, func(t *testing.T) {
			options := &stardust.Options{Shared: role != "alone"}
			if options.Shared {
				need.NotOnWindows(t, need.NoGuests)
			}
			t.Parallel()
			path, bucket := newPath(t), t.TempDir()
			first, tree := openAt(t, path, options)
			db := first
			if options.Shared {
				db, tree = openAt(t, path, options)
			}
			const name = "/uploads/scan[1]-of-a-passport.pdf"
			secrets := []string{string(noise.Bytes(1, 100)), string(noise.Bytes(2, 5000)), string(noise.Bytes(3, 700_000))}
			for i, secret := range secrets {
				write(t, tree, name, secret)
				write(t, tree, "/uploads/scan1-of-a-passport.pdf", string(noise.Bytes(uint64(10+i), 3000)))
			}
			store, err := file.Open(bucket, nil)
			ok(t, err)
			defer store.Close()
			ok(t, errorOf(bucketdb.Push(t.Context(), first, store, nil)))
			for _, secret := range secrets {
				if holders(t, filepath.Dir(path), secret) == nil || holders(t, bucket, secret) == nil {
					t.Fatalf("the search does not find %d bytes before the erase", len(secret))
				}
			}
			eraser := db
			switch role {
			case "holder":
				eraser = first
			case "successor":
				ok(t, first.Close())
			}

			report, err := eraser.Erase(t.Context(), name, nil)
			ok(t, err)
			if !slices.Equal(report.Paths, []string{name}) || len(report.Stays) > 0 || len(report.Places) != 1 || report.Bytes < 705_100 {
				t.Errorf("the report is %+v", report)
			}
			wantErased(t, filepath.Dir(path), append(secrets, "scan[1]")...)
			wantContent(t, tree, "/uploads/scan1-of-a-passport.pdf", string(noise.Bytes(12, 3000)))
			wantSound(t, db)

			ok(t, errorOf(bucketdb.Push(t.Context(), db, store, nil)))
			ok(t, errorOf(bucketdb.GC(t.Context(), store, &bucketdb.GCOptions{Grace: -1})))
			wantErased(t, bucket, secrets...)
		})
	}
}

func TestAnEraseSaysWhatStays(t *testing.T) {
	need.SlowUnderWine(t)
	t.Parallel()
	path := newPath(t)
	db, tree := openAt(t, path, nil)
	copied, opened := string(noise.Bytes(1, 5000)), string(noise.Bytes(2, 5000))
	write(t, tree, "/ada/copied", copied)
	write(t, tree, "/ada/opened", opened)
	write(t, tree, "/copy", copied)
	reader, err := tree.OpenFile("/ada/opened")
	ok(t, err)

	for _, c := range []struct {
		options stardust.EraseOptions
		want    string
	}{{stardust.EraseOptions{DryRun: true}, "(shared/copy)"}, {stardust.EraseOptions{}, "(shared/copy)(in_use)"}} {
		got := erase(t, db, "ada/", &c.options)
		if got != c.want {
			t.Errorf("%+v leaves %s, want %s", c.options, got, c.want)
		}
	}
	ok(t, reader.Close())
	if stays := erase(t, db, "/ada", &stardust.EraseOptions{IfExists: true}); stays != "" {
		t.Errorf("the second erase leaves %s", stays)
	}
	wantErased(t, filepath.Dir(path), opened)

	if stays := erase(t, db, "/copy", nil); stays != "" { // the last file that the database has
		t.Errorf("the third erase leaves %s", stays)
	}
	wantErased(t, filepath.Dir(path), copied)
	write(t, tree, "/next", "text")
	wantSound(t, db)
}

func TestAnEraseCannotEndABackup(t *testing.T) {
	eachOpening := map[string]*stardust.Options{"the same handle": nil, "a reader": {ReadOnly: true}}
	for name, options := range eachOpening {
		t.Run(name, func(t *testing.T) {
			const files = 300
			path, copyPath := newPath(t), newPath(t)
			db, tree := openAt(t, path, nil)
			content := func(i int) []byte { return noise.Bytes(uint64(i+1), 5000) }
			ok(t, errorOf(tree.Transact(func(b *stardust.Batch) error {
				for i := range files {
					ok(t, b.WriteFile(fmt.Sprint(i), content(i), nil))
				}
				return nil
			})))
			source, last := db, fmt.Sprint(files-1)
			if options != nil {
				source, _ = openAt(t, path, options)
			}
			var stays string
			eraseOnce := sync.OnceFunc(func() { stays = erase(t, db, last, nil) })
			ok(t, source.Backup(t.Context(), copyPath, &stardust.BackupOptions{Progress: func(stardust.ScanProgress) { eraseOnce() }}))
			if stays != "(in_use)" {
				t.Errorf("the erase leaves %q", stays)
			}
			copied, _ := openAt(t, copyPath, nil)
			wantSound(t, copied)
			if erase(t, db, last, &stardust.EraseOptions{IfExists: true}) != "" {
				t.Error("something stays after the backup")
			}
			wantErased(t, filepath.Dir(path), string(content(files-1)))
		})
	}
}

func TestAnEraseTakesNoPattern(t *testing.T) {
	db, tree := openAt(t, newPath(t), nil)
	moved := write(t, tree, "/a/draft", "text")
	ok(t, errorOf(tree.Move(moved.Entity, moved.Parent, "final", 0, false)))
	before := infoOf(t, db).LastRevision
	for path, want := range map[string]stardust.Status{
		"/a/*": stardust.StatusNotFound, "final": stardust.StatusNotFound, "/a/fina[l]": stardust.StatusNotFound,
		"": stardust.StatusInvalidArgument, "//": stardust.StatusInvalidArgument, "/a/..": stardust.StatusInvalidArgument,
		"/a/draft": stardust.StatusInvalidArgument,
	} {
		_, err := db.Erase(t.Context(), path, nil)
		if !errors.Is(err, want) || infoOf(t, db).LastRevision != before {
			t.Errorf("%q: %v", path, err)
		}
	}
}

func TestAnEraseNamesWhatWasSetAside(t *testing.T) {
	path := filepath.Join(need.FastDir(t), "db")
	open := func() *stardust.DB {
		db, _, err := stardust.OpenTree(path, nil)
		ok(t, err)
		_, err = db.Tree().WriteFile("passport", nil, nil)
		ok(t, err)
		return db
	}
	db := open()
	log, err := os.ReadFile(path + "-wal")
	ok(t, errors.Join(err, db.Close(), os.Remove(path)))
	older := open()
	ok(t, errors.Join(older.Close(), os.WriteFile(path+"-wal", log, 0o600)))
	for _, name := range []string{".diverged-2", ".diverged.txt", "2.diverged"} {
		ok(t, os.WriteFile(path+name, nil, 0o600))
	}
	db = open()
	defer db.Close()
	if reasons := erase(t, db, "passport", nil); reasons != "(set_aside)(set_aside)" {
		t.Errorf("beside a foreign log and a diverged file: %s", reasons)
	}
}

func TestAnEraseNamesEveryCopy(t *testing.T) {
	db, tree := openAt(t, newPath(t), new(stardust.Options))
	for _, name := range []string{"/key", "/a", "/b", "/removed", "/overwritten"} {
		write(t, tree, name, "a secret")
	}
	ok(t, errorOf(tree.Rename("/b", "/moved", nil)))
	ok(t, tree.Delete("/removed", nil))
	write(t, tree, "/overwritten", "harmless")
	report, err := kit.Purged(db.Erase(t.Context(), "/key", nil))
	ok(t, err)
	var named []string
	for _, stay := range report.Stays {
		named = append(named, stay.Path)
	}
	if !slices.Equal(named, []string{"/a", "/moved", "/overwritten", "/removed"}) {
		t.Errorf("stays: %v", report.Stays)
	}
}
