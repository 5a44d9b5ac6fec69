package programs

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/plant"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// watched are the paths whose rows every reader has cached when they change.
var watched = []string{"/a/f", "/a/g", "/b/f", "/b/g"}

// look describes a path by each kind of cached row, and then a revision and a digest.
func look(db *stardust.DB, question string) string {
	var path, hex string
	var revision, entity int64
	if _, err := fmt.Sscan(question, &path, &revision, &entity, &hex); err != nil {
		return err.Error()
	}
	tree := db.Tree()
	content, record, errRead := tree.ReadVersion(path)
	info, errStat := tree.Stat(path)
	node, errGet := tree.Get(entity)
	digest, _ := stardust.ParseDigest(hex)
	reader, errOpen := tree.Open(digest)
	_ = reader.Close()
	var earlier []byte
	then, errThen := db.AsOf(revision)
	if errThen == nil {
		earlier, errThen = then.Tree().ReadFile(path)
	}
	return fmt.Sprintf("%q %v %v %v %v %q; %s %s %s %s %s", content, record, info.Mode(), info.ModTime().UnixNano(), node, earlier,
		codeOf(errRead), codeOf(errStat), codeOf(errGet), codeOf(errOpen), codeOf(errThen))
}

// keepLooking fills a database's cache again and again, so also in the middle of each write.
func keepLooking(t *testing.T, db *stardust.DB) {
	var looker sync.WaitGroup
	t.Cleanup(looker.Wait)
	looker.Go(func() {
		for t.Context().Err() == nil {
			for _, path := range watched {
				_, _ = db.Tree().Stat(path) // what it has cached is judged after the write
			}
			time.Sleep(time.Millisecond) //nolint:forbidigo // it waits for nothing, and only spares the cores
		}
	})
}

func TestChildLooks(t *testing.T) {
	db, _ := openAt(t, childPath(t), &stardust.Options{ReadOnly: true})
	keepLooking(t, db)
	for questions := bufio.NewScanner(os.Stdin); questions.Scan(); {
		fmt.Println(look(db, questions.Text()))
	}
}

// lookElsewhere returns look for another process.
func lookElsewhere(t *testing.T, path string) func(string) string {
	cmd := child(t, "TestChildLooks", path)
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	ok(t, cmp.Or(errIn, errOut, cmd.Start()))
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has killed it
	answers := bufio.NewScanner(out)
	return func(question string) string {
		ok(t, errorOf(fmt.Fprintln(in, question)))
		answers.Scan()
		return answers.Text()
	}
}

// damage flips a byte of each copy of some content in a file.
func damage(t *testing.T, path string, content []byte) {
	all, err := os.ReadFile(path)
	ok(t, err)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	ok(t, err)
	for at := bytes.LastIndex(all, content); at >= 0; at = bytes.LastIndex(all[:at], content) {
		ok(t, errorOf(file.WriteAt([]byte{^content[0]}, int64(at))))
	}
	ok(t, file.Close())
}

// changeSomething makes one of the writes that a cache could miss, and names it.
func changeSomething(t *testing.T, r *rand.Rand, db *stardust.DB, step int) string {
	ctx, tree, at := t.Context(), db.Tree(), watched[r.IntN(len(watched))]
	content := fmt.Sprint("content ", step, ".")
	switch r.IntN(8) {
	case 0:
		write(t, tree, "/a/f", content)
		ok(t, tree.Delete("/b", &stardust.DeleteOptions{Recursive: true, IfExists: true}))
		ok(t, errorOf(tree.Rename("/a", "/b", nil)))
		return "a move of a directory"
	case 1:
		ok(t, errorOf(tree.Transact(func(b *stardust.Batch) error {
			return cmp.Or(b.Mkdir("/a", nil), b.Mkdir("/b", nil), b.Rename("/a", "/c", nil), b.Rename("/b", "/a", nil), b.Rename("/c", "/b", nil))
		})))
		return "a swap"
	case 2:
		ok(t, errorOf(db.Forget(ctx, &stardust.ForgetOptions{KeepLast: 1})))
		return "a forget"
	case 3:
		write(t, tree, at, content)
		ok(t, errorOf(kit.Purged(db.Purge(ctx, []string{"/a/" + filepath.Base(at), "/b/" + filepath.Base(at)}, nil))))
		return "a purge"
	case 4:
		ok(t, errorOf(db.Compact(ctx, nil)))
		return "a compaction"
	case 5:
		write(t, tree, at, content)
		ok(t, errorOf(db.Compact(ctx, nil))) // which drops the copy that would mend the damage
		wantContent(t, tree, at, content)
		damage(t, infoOf(t, db).Path, []byte(content))
		wantCode(t, errorOf(tree.ReadFile(at)), "evaluation_failed") // although its rows are cached
		copies := t.TempDir()
		ok(t, os.WriteFile(filepath.Join(copies, "copy"), []byte(content), 0o600))
		ok(t, errorOf(db.Heal(ctx, &stardust.HealOptions{Directory: copies})))
		wantContent(t, tree, at, content)
		return "a heal"
	}
	mode := &stardust.FileAttributes{HasMode: true, Mode: fs.FileMode(step)}
	ok(t, errorOf(tree.WriteFile(at, []byte(content), &stardust.PutOptions{Parents: true, File: mode})))
	return "an overwrite"
}

func TestEveryReaderSeesWhatWasAcknowledged(t *testing.T) {
	need.NotOnWindows(t, need.NoGuests)
	const seed, steps = 1, 60
	r, path, bucket, replicaPath := rand.New(rand.NewPCG(seed, 0)), newPath(t), memory.New(nil), newPath(t)
	var ticks atomic.Int64 // a guest's forget waits for commits to age
	options := &stardust.Options{Shared: true, Now: func() time.Time { return time.Unix(1e9+ticks.Add(10), 0) }}
	holder, _ := openAt(t, path, options)
	guest, _ := openAt(t, path, options)
	uncached, _ := openAt(t, path, &stardust.Options{ReadOnly: true, MemoryBudget: 1})
	known := []stardust.Record{write(t, holder.Tree(), "/a/f", "first")}
	ok(t, errorOf(bucketdb.Push(t.Context(), holder, bucket, nil)))
	ok(t, errorOf(bucketdb.Clone(t.Context(), bucket, replicaPath, nil)))
	replica, _ := openAt(t, replicaPath, nil)
	readers := map[string]func(string) string{"another process": lookElsewhere(t, path)}
	for name, db := range map[string]*stardust.DB{"the holder": holder, "the guest": guest, "the replica": replica} {
		keepLooking(t, db)
		readers[name] = func(question string) string { return look(db, question) }
	}
	writers := []*stardust.DB{guest, holder}
	for step := range steps {
		if step == steps*3/4 {
			ok(t, holder.Close())
			delete(readers, "the holder")
			writers = writers[:1]
		}
		what := changeSomething(t, r, writers[r.IntN(len(writers))], step)
		ok(t, errorOf(bucketdb.Push(t.Context(), writers[len(writers)-1], bucket, nil)))
		ok(t, errorOf(bucketdb.Pull(t.Context(), replica, bucket, nil)))
		info, err := uncached.Tree().Stat(watched[step%len(watched)])
		if err == nil {
			known = append(known, info.Record)
		}
		for i := range 2 * len(watched) {
			old := known[max(0, len(known)-1-i)]
			question := fmt.Sprintf("%s %d %d %v", watched[i%len(watched)], old.Revision, old.Entity, old.Digest)
			want := look(uncached, question)
			for name, reader := range readers {
				got := reader(question)
				if got != want {
					t.Fatalf("seed %d: after %s, %s sees\n%s, want\n%s", seed, what, name, got, want)
				}
			}
		}
	}
}

func TestACommitElsewhereDropsOnlyTheRowsThatItChanges(t *testing.T) {
	need.NotOnWindows(t, need.NoGuests)
	path := newPath(t)
	db, tree := openAt(t, path, nil)
	write(t, tree, "/calm", "calm")
	write(t, tree, "/a/f", "first")
	readOnly, reader := openAt(t, path, &stardust.Options{ReadOnly: true})
	uncached, _ := openAt(t, path, &stardust.Options{ReadOnly: true, MemoryBudget: 1})
	for _, c := range []struct {
		name     string
		commit   func() error
		dropsAll bool
	}{
		{"an overwrite", func() error { return errorOf(tree.WriteFile("/a/f", []byte("second"), nil)) }, false},
		{"a move of a directory", func() error { return errorOf(tree.Rename("/a", "/b", nil)) }, false},
		{"two moves", func() error {
			return cmp.Or(errorOf(tree.Rename("/b/f", "/b/g", nil)), errorOf(tree.Rename("/b", "/a", nil)))
		}, false},
		{"a removal", func() error { return tree.Delete("/a", &stardust.DeleteOptions{Recursive: true}) }, false},
		{"a purge", func() error { return errorOf(db.Purge(t.Context(), []string{"/a/f"}, nil)) }, true},
		{"a compaction", func() error { return errorOf(db.Compact(t.Context(), nil)) }, true},
		{"a new file", func() error { return errorOf(tree.WriteFile("/a/f", nil, &stardust.PutOptions{Parents: true})) }, false},
	} {
		wantContent(t, reader, "/calm", "calm")
		questions := questionsAbout(readOnly)
		ok(t, c.commit())
		wantSameAnswers(t, c.name, readOnly, uncached, questions)
		_, err := nodes.Resolve(reader.WithContext(catalog.WithMemoryOnly(t.Context())), "/calm")
		if errors.Is(err, catalog.ErrWouldWait) != c.dropsAll {
			t.Errorf("after %s, a look at another file in memory: %v", c.name, err)
		}
	}
}

// questionsAbout returns a question for each watched path, and has a database cache the answers.
func questionsAbout(db *stardust.DB) (questions []string) {
	for _, path := range watched {
		r, _ := nodes.Resolve(db.Tree(), path) // a missing path is asked for too
		questions = append(questions, fmt.Sprintf("%s %d %d %v", path, r.Revision, r.Entity, r.Digest))
		look(db, questions[len(questions)-1])
	}
	return questions
}

func wantSameAnswers(t *testing.T, after string, db, uncached *stardust.DB, questions []string) {
	t.Helper()
	for _, question := range questions {
		got, want := look(db, question), look(uncached, question)
		if got != want {
			t.Errorf("after %s it sees\n%s, want\n%s", after, got, want)
		}
	}
}

func TestManyFirstReadsDelayNoErase(t *testing.T) {
	path := newPath(t)
	db, tree := openAt(t, path, nil)
	write(t, tree, "/secret", "secret")
	_, readOnly := openAt(t, path, &stardust.Options{ReadOnly: true})
	for i := range 1000 {
		wantCode(t, errorOf(tree.ReadFile(strconv.Itoa(i))), "not_found")
		wantCode(t, errorOf(readOnly.ReadFile(strconv.Itoa(i))), "not_found")
	}
	report, err := db.Erase(t.Context(), "/secret", nil)
	if err != nil || len(report.Stays) > 0 {
		t.Errorf("the erase: %+v, %v", report, err)
	}
	wantCode(t, errorOf(tree.ReadFile("/secret")), "not_found")
	wantCode(t, errorOf(readOnly.ReadFile("/secret")), "not_found")
}

// Each batch moves the directory away, spoils the file in it, and makes both anew. A reader that joined
// the old directory with the new state of its file would read "spoiled".
func TestReadsBesideCommitsSeeOneSnapshot(t *testing.T) {
	need.SlowUnderWine(t)
	path := newPath(t)
	_, tree := openAt(t, path, nil)
	write(t, tree, "/d/f", "0")
	_, readOnly := openAt(t, path, &stardust.Options{ReadOnly: true})
	var acknowledged atomic.Int64
	ctx, stop := context.WithCancel(t.Context())
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop()
	for _, reader := range []stardust.Tree{tree, tree, readOnly} {
		readers.Go(func() {
			for ctx.Err() == nil {
				least := acknowledged.Load()
				text, err := reader.ReadFile("/d/f")
				got, bad := strconv.ParseInt(string(text), 10, 64)
				if err != nil || bad != nil || got < least {
					t.Errorf("read %q, %v; want at least %d", text, err, least)
					return
				}
				runtime.Gosched()
			}
		})
	}
	for version := int64(1); version <= 300; version++ {
		away := fmt.Sprint("/", version)
		ok(t, errorOf(tree.Transact(func(b *stardust.Batch) error {
			return cmp.Or(b.Rename("/d", away, nil), b.WriteFile(away+"/f", []byte("spoiled"), nil),
				b.WriteFile("/d/f", fmt.Append(nil, version), &stardust.PutOptions{Parents: true}))
		})))
		acknowledged.Store(version)
	}
}

func TestAMissedInvalidationIsCaught(t *testing.T) {
	need.Long(t)
	const catalog = "../../internal/storage/catalog/"
	for name, bug := range map[string]plant.Bug{
		"a changed node":  {File: catalog + "tx.go", Right: "t.invalidateNode(n)", Wrong: ""},
		"a forget":        {File: catalog + "catalog.go", Right: "conn.changeCount()-changes != t.cacheInvalidation.accountedRowChanges", Wrong: "false"},
		"another process": {File: catalog + "cache.go", Right: "known && stamp == from.stamp", Wrong: "known"},
		"a logged node":   {File: catalog + "cache.go", Right: "rows.addNode(&n)", Wrong: "_ = n"},
	} {
		t.Run(name, func(t *testing.T) { bug.Check(t, "TestEveryReaderSeesWhatWasAcknowledged") })
	}
}
