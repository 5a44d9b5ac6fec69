package faults

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// The other sweeps judge a file by opening it anew. This one has witnesses: readers and guests that stay open, with warm
// caches, while the holder is interrupted and its successor lets the tables grow again.

// witnessedFiles have content that the jobs erase, heal, forget or leave alone.
var witnessedFiles = map[string]content{"/secret": {21, 9000}, "/damaged": {22, 9000}, "/kept": {23, 300_000}, "/doc": {24, 500}}

// addFolders commits so many directories whose rows take about 4 KiB each. They have no content, which would overwrite
// released pages.
func addFolders(tree stardust.Tree, parent string, count int, labels string) error {
	attributes, err := stardust.Parse(fmt.Appendf(nil, `labels %s, note "%x"`, labels, noise.Bytes(1, 1000)), stardust.DUST)
	if err != nil {
		return err
	}
	return errorOf(tree.Transact(func(b *stardust.Batch) error {
		for i := range count {
			_ = b.Mkdir(fmt.Sprintf("%s/%0200d", parent, i), &stardust.MkdirOptions{Parents: true, Attributes: attributes})
		}
		return b.Err()
	}))
}

// witnessedFile returns a database whose tables can shrink by several extents, with content behind those. One chunk is
// damaged, and there is no index of elements yet.
func witnessedFile(t *testing.T, options *stardust.Options) []byte {
	u := &user{T: t, path: filepath.Join(need.FastDir(t), "db")}
	db, err := stardust.Open(u.path, options)
	u.must(nil, err)
	u.DB = db
	u.must(nil, addFolders(u.Tree(), "/early", 20, "old"))
	for i := range 6 { // each commit adds an extent
		u.must(nil, addFolders(u.Tree(), fmt.Sprint("/bloat/", i), 60, "old"))
	}
	u.must(nil, addFolders(u.Tree(), "/late", 20, "old"))
	u.must(nil, u.Tree().Delete("/bloat", &stardust.DeleteOptions{Recursive: true}))
	u.must(u.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}))
	for name, c := range witnessedFiles {
		u.put(name, []byte("an earlier version"))
		u.put(name, c.bytes())
	}
	record, err := nodes.Resolve(u.Tree(), "/damaged")
	u.must(nil, err)
	offset := recordOffset(t, u.DB, record.Digest)
	file := u.atRest()
	file[offset+1000] ^= 1
	return file
}

// testimony returns the answers of a database to questions that use each of its caches.
func testimony(db *stardust.DB) string {
	var out strings.Builder
	tree := db.Tree()
	for entry, err := range tree.Walk("/") {
		fmt.Fprintln(&out, strings.ReplaceAll(entry.Path, "0000", ""), entry.Record.Revision, err)
	}
	for _, name := range []string{"/secret", "/damaged", "/kept", "/doc"} {
		for range 2 { // the second read caches the content
			data, err := tree.ReadFile(name)
			fmt.Fprintln(&out, name, bytes.Equal(data, witnessedFiles[name].bytes()), err != nil)
		}
	}
	for _, label := range []string{"old", "new"} {
		count, err := tree.Count("/", stardust.Filter{"labels": label}, nil)
		fmt.Fprintln(&out, label, count, err)
	}
	for transaction, err := range db.Tree().Commits(0) {
		fmt.Fprintln(&out, transaction.ID, len(transaction.Facts), err, errorOf(db.AsOf(transaction.ID)) == nil)
	}
	return out.String()
}

// witnessCase is one interruption of a job.
type witnessCase struct {
	job              string
	file             []byte
	encrypted, holes bool
	dieAt, failAt    int // see worker
}

// run returns how many moments and operations the job has had, if the holder has survived it.
func (c witnessCase) run(t *testing.T) (moments, operations int) {
	dir := need.FastDir(t)
	path := filepath.Join(dir, "db")
	kit.Must(t, os.WriteFile(path, c.file, 0o600), os.WriteFile(path+".journal", nil, 0o600))
	kit.Must(t, os.WriteFile(filepath.Join(dir, "copy"), witnessedFiles["/damaged"].bytes(), 0o600))
	holder := startWorker(t, path, c.encrypted)
	defer holder.kill()
	tell := func(line string) string {
		answer, text := holder.ask(line)
		if answer == answerFailed && c.failAt == 0 {
			t.Fatalf("%s: %s", line, text)
		}
		return text
	}
	tell("open shared")
	tell(fmt.Sprint("holes ", c.holes))
	reading, sharing := sweepOptions(c.encrypted), sweepOptions(c.encrypted)
	reading.ReadOnly, sharing.Shared, sharing.LockTimeout = true, true, time.Minute
	// One of the guests takes over, and the other stays a guest. The sleeper is asked only at the start and at the end.
	witnesses := []*stardust.DB{openUntilTheEnd(t, path, sharing), openUntilTheEnd(t, path, sharing), openUntilTheEnd(t, path, reading)}
	sleeper := openUntilTheEnd(t, path, reading)
	question := func(when string, witnesses ...*stardust.DB) {
		fresh, err := stardust.Open(path, reading)
		kit.Must(t, err)
		want := testimony(fresh)
		kit.Must(t, fresh.Close())
		for i, db := range witnesses {
			if got := testimony(db); got != want {
				t.Fatalf("%s, witness %d says\n%s\nbut a new process says\n%s", when, i, got, want)
			}
		}
	}
	question("at first", append(witnesses, sleeper)...)

	tell(fmt.Sprint("arm ", c.dieAt, c.failAt))
	tell(c.job)
	_, _ = fmt.Sscan(tell("arm 0 0"), &moments, &operations) // a dead holder gives none
	writer := witnesses[0].Tree()
	kit.Must(t, addFolders(writer, "/next", 100, "[new]"))
	question("after the interruption", witnesses...)
	holder.kill()
	kit.Must(t, addFolders(writer, "/last", 40, "[new]"))
	kit.Eventually(t, "a takeover", func() bool { return !(*core.DB)(witnesses[0]).IsGuest() || !(*core.DB)(witnesses[1]).IsGuest() })
	for _, db := range witnesses[:2] {
		if !(*core.DB)(db).IsGuest() { // so that the new pages are read from the file
			kit.Must(t, errorOf(access.Engine(db).Catalog.WithEmptyWAL(t.Context(), func() error { return nil })))
		}
	}
	question("after the tables have grown", append(witnesses, sleeper)...)
	return moments, operations
}

// sweep kills the holder at some moments of the job or at all, and fails its operations. It counts from the end, where a compaction
// releases pages.
func (c witnessCase) sweep(t *testing.T, isWhole bool) {
	moments, operations := c.run(t)
	for back := 0; back < moments && !t.Failed(); back++ {
		isSampled := back == moments/2 || c.job == "compact" && back < 24 && back%8 == 4
		if !isSampled && !isWhole {
			continue
		}
		killed, failed := c, c
		killed.dieAt, failed.failAt = moments-back, operations-back
		t.Run(fmt.Sprint("dies at ", killed.dieAt), func(t *testing.T) { killed.run(t) })
		if failed.failAt > 0 && (isWhole || c.job == "compact") {
			t.Run(fmt.Sprint("fails at ", failed.failAt), func(t *testing.T) { failed.run(t) })
		}
	}
}

func TestProcessesThatStayOpenAnswerAsANewOneDoes(t *testing.T) {
	need.NoRace(t)
	sweepBeforeWitnesses(t, false)
}

func TestProcessesThatStayOpenAreRightAfterEveryInterruption(t *testing.T) {
	need.NoRace(t)
	need.BeforeRelease(t)
	need.Long(t)
	sweepBeforeWitnesses(t, true)
}

func sweepBeforeWitnesses(t *testing.T, isWhole bool) {
	need.NotOnWindows(t, need.NoGuests)
	jobs := []string{"compact", "erase", "forget", "heal", "index", "close"}
	for variant, name := range []string{"plain", "encrypted, without holes"} {
		options := sweepOptions(variant == 1)
		file := witnessedFile(t, options)
		for i, job := range jobs {
			if i%2 == variant || isWhole && longTests() {
				c := witnessCase{job: job, file: file, encrypted: variant == 1, holes: variant == 0}
				t.Run(job+", "+name, func(t *testing.T) { c.sweep(t, isWhole) })
			}
		}
	}
}

// recordOffset returns where the first chunk of a payload lies in the file.
func recordOffset(t *testing.T, db *stardust.DB, id stardust.Digest) (offset int64) {
	kit.Must(t, access.Engine(db).Catalog.Read(t.Context(), catalog.LatestRevision, func(v *catalog.View) error {
		chunk, _, err := v.ChunkByDigest(id)
		offset = chunk.Offset
		return err
	}))
	return offset
}
