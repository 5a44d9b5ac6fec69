package programs

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// These are all releases that can open a file with the element index, and do not know it.
func TestOlderReleasesWorkOnAnIndexedFile(t *testing.T) {
	need.BeforeRelease(t)
	need.NotOnWindows(t, need.NoGuests)
	for release, commit := range map[string]string{"0.4": "a38e37b7", "0.5": "39de5140", "0.6": "c762c764", "0.7": "b3226886", "0.8": "ca7a788a", "0.9": "57d6a425"} {
		t.Run(release, func(t *testing.T) {
			program := buildRelease(t, commit)
			for _, passphrase := range []string{"", "a long passphrase"} {
				checkThatAnOlderEraseLeavesNoTerm(t, program, passphrase)
			}
			if release == "0.8" || release == "0.9" {
				checkQueriesBesideAnOlderRelease(t, program)
			}
		})
	}
}

// buildRelease returns the program of a commit.
func buildRelease(t *testing.T, commit string) string {
	build := exec.CommandContext(t.Context(), "go", "build", "-o", "release", "./cmd/stardust")
	build.Dir = kit.Release(t, commit)
	kit.Run(t, build)
	return filepath.Join(build.Dir, "release")
}

func checkThatAnOlderEraseLeavesNoTerm(t *testing.T, program, passphrase string) {
	file, options := newPath(t), withoutFastCommits(nil)
	if passphrase != "" {
		options.Encryption = &stardust.Encryption{Passphrase: passphrase}
	}
	db, tree := openAt(t, file, options)
	putAll(t, tree, manyFiles(2000, func(i int) string { return fmt.Sprintf(`labels [secret%d], "stardust/tags" {of secret}`, i) })...)
	putAll(t, tree, "/other", "labels [open]")
	ok(t, db.Close())
	if !bytes.Contains(decryptedPages(t, file, passphrase), []byte("labelsdsecret")) {
		t.Fatal("the test cannot see the terms")
	}
	for _, line := range [][]string{{"forget", file, "--path", "/files"}, {"compact", file}, {"check", file}} {
		command := exec.CommandContext(t.Context(), program, line...)
		command.Env = append(os.Environ(), "STARDUST_PASSPHRASE="+passphrase)
		kit.Run(t, command)
	}
	stored, err := os.ReadFile(file)
	ok(t, err)
	if bytes.Contains(append(stored, decryptedPages(t, file, passphrase)...), []byte("secret")) {
		t.Errorf("with the passphrase %q, the file has an erased value", passphrase)
	}
	db, tree = openAt(t, file, options)
	wantIndexes(t, db, "attributes")
	write(t, tree, "/next", "")
	wantIndexes(t, db, "both")
	wantFound(t, tree, stardust.Filter{"labels": stardust.Filter{"$gt": ""}}, nil, "/other")
	wantSound(t, db)
}

// decryptedPages returns all of SQLite's pages in a closed file, also those that are not in use.
func decryptedPages(t *testing.T, file, passphrase string) (all []byte) {
	opened, err := container.OpenDamagedFileReadOnly(file, &seal.Credentials{Passphrase: func() (string, error) { return passphrase, nil }})
	ok(t, err)
	defer opened.Close()
	page := make([]byte, container.PageSize)
	for number := range opened.Pages() {
		ok(t, errorOf(opened.Page(number+1, page)))
		all = append(all, page...)
	}
	return all
}

// The older release holds the file here. So its SQLite keeps the attribute index current, and leaves the element index
// behind. Release 0.8 knows neither queries nor messages.
func checkQueriesBesideAnOlderRelease(t *testing.T, program string) {
	m, file := newFindModel(t, 8), newPath(t)
	db := m.open(file)
	m.commit(db.Tree(), 700)
	ok(t, db.Close())

	holder := exec.CommandContext(t.Context(), program, "serve", file, "--listen", "127.0.0.1:0")
	ok(t, holder.Start())
	kit.Eventually(t, "it serves", func() bool { return container.AcceptsGuests(file, container.RankShared) })
	db, tree := openAt(t, file, &stardust.Options{Shared: true, LockTimeout: time.Minute, Now: m.now})
	for _, edits := range []int{3, 3, 60, 60} {
		m.commit(tree, edits)
		m.compareEverywhere("beside the older release", db)
	}
	checkThatAQueryConflicts(t, tree, tree)
	checkThatAMessageIsLogged(t, db)
	ok(t, db.Close(), holder.Process.Kill())
	_ = holder.Wait()

	for _, line := range [][]string{
		{"patch", file, "/described", `{"a": -1.5, "b": [1]}`},
		{"forget", file, "--keep-last", "2"},
		{"forget", file, "--path", "/described"},
		{"compact", file},
		{"check", file},
	} {
		kit.Run(t, exec.CommandContext(t.Context(), program, line...))
		db = m.open(file)
		m.compareEverywhere(fmt.Sprint("after ", line), db)
		wantSound(t, db)
		if indexesOf(t, db) == "none" {
			t.Errorf("%v has dropped the attribute index", line)
		}
		m.commit(db.Tree(), 20)
		wantIndexes(t, db, "both")
		m.compareEverywhere(fmt.Sprint("after a commit after ", line), db)
		wantSound(t, db)
		ok(t, db.Close())
	}
}
