package apitest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// bytesRead returns how much the process has read. Parallel tests wait while it is used.
func bytesRead(t *testing.T) (n int64) {
	t.Helper()
	text, err := os.ReadFile("/proc/self/io")
	if err == nil {
		_, err = fmt.Sscanf(string(text), "rchar: %d", &n)
	}
	if err != nil {
		t.Skipf("the kernel does not count reads: %v", err)
	}
	return n
}

func TestASmallJobDoesNotReadTheWholeDatabase(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	db := openAt(t, path, withObjects())
	importTiny(t, db, "d", 5000)
	imported, err := db.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	// cost returns what a job reads in a database that was just opened.
	cost := func(job func(stardust.Tree) error) int64 {
		t.Helper()
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
		db = openAt(t, path, withObjects())
		before := bytesRead(t)
		if err := job(db.Tree()); err != nil {
			t.Fatal(err)
		}
		return bytesRead(t) - before
	}
	walk := cost(func(tree stardust.Tree) error {
		recordsAt(t, tree, "")
		return nil
	})
	for _, c := range []struct {
		name string
		most int64
		job  func(stardust.Tree) error
	}{
		{"put", walk / 4, func(tree stardust.Tree) error {
			_, err := tree.Put("d/050/new", strings.NewReader("one more"), nil)
			return err
		}},
		{"diff", walk / 4, func(tree stardust.Tree) error {
			then, err := db.AsOf(imported.Revision())
			if err != nil {
				return err
			}
			for _, err = range nodes.Compare(tree, then.Tree(), "") {
			}
			return err
		}},
		{"info", walk / 4, func(stardust.Tree) error {
			_, errInfo := db.Info()
			_, errSeries := db.Series(t.Context(), nil)
			return errors.Join(errInfo, errSeries)
		}},
		{"du", 3 * walk / 2, func(tree stardust.Tree) error {
			_, _, err := core.Tree(tree).Usage(0)
			return err
		}},
	} {
		if got := cost(c.job); got > c.most {
			t.Errorf("%s reads %d bytes, a walk %d", c.name, got, walk)
		} else {
			t.Logf("%s reads %d bytes, a walk %d", c.name, got, walk)
		}
	}
}

// work is what the process has done.
type work struct{ read, allocations int64 }

func workOf(t *testing.T, job func()) work {
	t.Helper()
	var before, after runtime.MemStats
	read := bytesRead(t)
	runtime.ReadMemStats(&before)
	job()
	runtime.ReadMemStats(&after)
	return work{bytesRead(t) - read, int64(after.Mallocs - before.Mallocs)}
}

// upkeepAmong returns the work of small jobs in a database with so many files, each of a commit of its own.
// The file whose versions expire has half as many later ones.
func upkeepAmong(t *testing.T, files int) map[string]work {
	t.Helper()
	var minutes atomic.Int64
	options := &stardust.Options{Shared: true, Now: func() time.Time { return time.Unix(1_900_000_000+60*minutes.Load(), 0) }}
	path := filepath.Join(need.FastDir(t), "db")
	holder, tree, err := stardust.OpenTree(path, options)
	kit.Must(t, err)
	defer holder.Close()
	guest, err := stardust.Open(path, options)
	kit.Must(t, err)
	defer guest.Close()
	put := func(name string, n int) {
		_, err := tree.WithContext(stardust.WithAuthor(t.Context(), fmt.Sprint("a", n))).WriteFile(name, fmt.Append(nil, name, n), &stardust.PutOptions{Parents: true})
		if err != nil {
			t.Error(err)
		}
	}
	kit.Must(t, holder.SetRetention(t.Context(), &stardust.ForgetOptions{KeepWithin: time.Hour}))
	for i := range 40 {
		minutes.Store(int64(i))
		put("/old", i)
	}
	var callers sync.WaitGroup
	for caller := range 200 {
		callers.Go(func() {
			for i := caller; i < files; i += 200 {
				put(fmt.Sprint("/files/", i), i)
				if i%2 == 0 {
					put("/old", files+i)
				}
			}
		})
	}
	callers.Wait()
	costs := make(map[string]work)
	for i, caller := range []*stardust.DB{holder, holder, guest} { // the first pass checks all tables
		who := []string{"", "the holder's", "a guest's"}[i]
		minutes.Store(int64(70 + 10*i))
		costs[who+" pass"] = workOf(t, func() { kit.Must(t, (*core.DB)(caller).Expire(t.Context(), nil)) })
		costs[who+" erase"] = workOf(t, func() {
			report, err := caller.Erase(t.Context(), fmt.Sprint("/files/", i), &stardust.EraseOptions{NoCompact: true})
			if err != nil || report.Bytes == 0 || len(report.Stays) != 1 || report.Stays[0].Reason != stardust.StayUncompacted {
				t.Fatalf("%s erase: %+v, %v", who, report, err)
			}
		})
	}
	oldest, err := holder.KeptFrom(1)
	kit.Must(t, err)
	if oldest.Revision() < 30 || oldest.Revision() > 35 {
		t.Errorf("the oldest revision is %d", oldest.Revision())
	}
	delete(costs, " pass")
	delete(costs, " erase")
	return costs
}

func TestSmallUpkeepCostsWhatItRemoves(t *testing.T) {
	need.NoRace(t)
	few, many := upkeepAmong(t, 600), upkeepAmong(t, 6000)
	for job, cost := range many {
		t.Log(job, few[job], cost)
		if cost.read > 3*few[job].read || cost.allocations > 2*few[job].allocations {
			t.Errorf("%s takes %+v, and %+v among a tenth of the files", job, cost, few[job])
		}
	}
}

func TestManyErasesShareOneRewrite(t *testing.T) {
	const erases = 8
	var written atomic.Int64
	options := withObjects()
	access.SetHook(options, func(op container.Op, do func() error) error {
		if op.Kind == container.OpWrite && !op.WAL {
			written.Add(1)
		}
		return do()
	})
	db := openAt(t, filepath.Join(need.FastDir(t), "db"), options)
	importTiny(t, db, "d", 5000)
	together := func(callers int) int64 {
		for i := range callers {
			_, err := db.Tree().WriteFile(fmt.Sprint(i), fmt.Append(nil, "secret", i), nil)
			kit.Must(t, err)
			_, err = db.Erase(t.Context(), fmt.Sprint(i), &stardust.EraseOptions{NoCompact: true})
			kit.Must(t, err)
		}
		written.Store(0)
		var all sync.WaitGroup
		for range callers {
			all.Go(func() {
				report, err := db.Compact(t.Context(), nil)
				if err != nil || report.Unerased {
					t.Errorf("%+v, %v", report, err)
				}
			})
		}
		all.Wait()
		return written.Load()
	}
	together(1)
	one, many := together(1), together(erases)
	if many > 2*one {
		t.Errorf("%d erases write %d times, and one %d", erases, many, one)
	}
}

// writeCalls returns how many system calls that write the process makes during job.
func writeCalls(t *testing.T, job func()) int64 {
	t.Helper()
	count := func() (calls int64) {
		text, err := os.ReadFile("/proc/self/io")
		_, rest, _ := strings.Cut(string(text), "syscw: ")
		if err == nil {
			_, err = fmt.Sscan(rest, &calls)
		}
		if err != nil {
			t.Skipf("the kernel does not count writes: %v", err)
		}
		return calls
	}
	before := count()
	job()
	return count() - before
}

func TestTheSmallFilesOfABatchShareTheirWrites(t *testing.T) {
	const files = 1000
	db := openAt(t, filepath.Join(need.FastDir(t), "db"), withObjects())
	content := func(i int) []byte { return noise.Bytes(uint64(i%(files-10)+1), 1000) } // the last ten repeat the first
	calls := writeCalls(t, func() {
		_, err := db.Tree().Transact(func(b *stardust.Batch) error {
			for i := range files {
				kit.Must(t, b.WriteFile(fmt.Sprint(i), content(i), nil))
			}
			first, err := b.ReadFile("0") // stored by now
			if !bytes.Equal(first, content(0)) {
				t.Error("the batch reads other content than it has written")
			}
			return err
		})
		kit.Must(t, err)
	})
	if calls > files/2 {
		t.Errorf("%d writes for %d files", calls, files)
	}
	for i := range files {
		got, err := db.Tree().ReadFile(fmt.Sprint(i))
		if !bytes.Equal(got, content(i)) {
			t.Fatalf("file %d differs: %v", i, err)
		}
	}
}

func TestATurnAddsTwoMessagesToAGuestsCommit(t *testing.T) {
	const rounds = 200
	path, options := filepath.Join(need.FastDir(t), "db"), withObjects()
	options.Shared = true
	openAt(t, path, options)
	guest := openAt(t, path, options).Tree()
	_, err := guest.Mkdir("d", nil)
	kit.Must(t, err)
	messages := func(transact func(func(*stardust.Batch) error) (stardust.BatchResult, error)) int64 {
		return writeCalls(t, func() {
			for range rounds {
				_, err := transact(func(b *stardust.Batch) error { return b.Require("d", 0) }) // the commit writes nothing to the file
				kit.Must(t, err)
			}
		})
	}
	added := messages(guest.Exclusively) - messages(guest.Transact)
	if added > rounds*5/2 {
		t.Errorf("%d turns take %d more writes", rounds, added)
	}
}
