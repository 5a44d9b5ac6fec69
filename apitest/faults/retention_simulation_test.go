package faults

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// TestSimulationOfRetention writes, forgets and compacts on a failing disk while others
// read. The seed picks the calls and the faults, but not how the readers interleave.
func TestSimulationOfRetention(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	need.SlowUnderWine(t)
	const offset = 7 // with it, seed 1 fills the disk as the log is truncated
	for seed := range need.Seeds(t, 2, 300) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := &retentionRun{
				T: t, session: newSession(filepath.Join(need.FastDir(t), "db")),
				random: rand.New(rand.NewPCG(seed+offset, 0)), files: map[string][]byte{},
			}
			r.disk.Store(&faultyDisk{})
			access.SetHook(&r.options, func(op container.Op, do func() error) error { return r.disk.Load().hook(op, do) })
			r.must(r.open())
			defer func() { r.must(r.close()) }()
			// With a tag, the oldest revision that the policy keeps is not the oldest of all.
			made, err := r.db.Tree().Create(stardust.NewNode{Name: "tagged"})
			r.must(err)
			r.must(r.db.SetTag(t.Context(), "first", made[0].Revision))
			for range 4 {
				r.round()
			}
		})
	}
}

// retentionRun is one seed's database and what it must hold.
type retentionRun struct {
	*testing.T
	*session
	random *rand.Rand
	disk   atomic.Pointer[faultyDisk]
	files  map[string][]byte
	kept   []retainedTree // oldest first
}

// retainedTree is the content of the files at a revision.
type retainedTree struct {
	revision int64
	files    map[string][]byte
}

func (r *retentionRun) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *retentionRun) round() {
	if r.random.IntN(3) == 0 {
		r.bloatTables()
	}
	replaced := r.put("0")
	r.put("0")
	for range 2 + r.random.IntN(3) {
		r.removeShortLived()
		r.put(strconv.Itoa(r.random.IntN(4)))
	}
	if r.random.IntN(2) == 0 {
		// A stream that is open when its content is forgotten can be read to its end.
		stream, err := r.db.Tree().Open(digestOf(replaced))
		r.must(err)
		r.reclaim()
		got, err := io.ReadAll(stream)
		r.must(errors.Join(err, stream.Close()))
		if !bytes.Equal(got, replaced) {
			r.Fatal("a stream of forgotten content has wrong bytes")
		}
	} else {
		r.reclaim()
	}
	if _, err := load(r.db, digestOf(replaced)); !errors.Is(err, stardust.StatusNotFound) {
		r.Fatalf("forgotten content: %v", err)
	}
	if r.random.IntN(3) == 0 {
		r.must(r.close())
		r.must(r.open())
	}
	r.must(errors.Join(r.readKept(r.db), checkClean(r.db)))
}

// put gives a file new content, which it returns.
func (r *retentionRun) put(name string) []byte {
	data := halves(r.random.Uint64(), 16+r.random.IntN(60<<10))
	record, err := r.db.Tree().Put(name, bytes.NewReader(data), nil)
	r.must(err)
	r.files[name] = data
	r.kept = append(r.kept, retainedTree{record.Revision, maps.Clone(r.files)})
	return data
}

// removeShortLived makes a file and removes it. Unless the revision between is kept,
// nothing remains of either change.
func (r *retentionRun) removeShortLived() {
	made, err := r.db.Tree().Create(stardust.NewNode{Name: "short-lived"})
	r.must(err)
	r.kept = append(r.kept, retainedTree{made[0].Revision, maps.Clone(r.files)})
	r.must(r.db.Tree().Remove(made[0].Entity, 0))
	report, err := r.db.Forget(r.Context(), &stardust.ForgetOptions{KeepLast: 1, DryRun: true})
	r.must(err)
	r.kept = append(r.kept, retainedTree{report.Revisions[len(report.Revisions)-1].ID, maps.Clone(r.files)})
}

// bloatTables leaves enough rows to forget that a compaction rewrites the tables.
func (r *retentionRun) bloatTables() {
	var nodes []stardust.NewNode
	for i := range 30 {
		nodes = append(nodes, stardust.NewNode{Name: fmt.Sprintf("%03000d", i)})
	}
	made, err := r.db.Tree().Create(nodes...)
	r.must(err)
	for _, record := range made {
		r.must(r.db.Tree().Remove(record.Entity, 0))
	}
}

// reclaim forgets all but the last few revisions, and compacts.
func (r *retentionRun) reclaim() {
	keep := 1 + r.random.IntN(3)
	forgotten := r.kept[:len(r.kept)-keep]
	r.kept = r.kept[len(forgotten):]
	r.withFault(stepForget(keep), 4)
	r.withFault(stepCompact(), 4<<r.random.IntN(5))
	again, err := r.db.Forget(r.Context(), &stardust.ForgetOptions{KeepLast: keep})
	r.must(err)
	if again.Forgotten != 0 || again.Versions != 0 {
		r.Fatalf("forgetting twice with one policy: %+v", again)
	}
	for _, tree := range forgotten {
		_, err := r.db.AsOf(tree.revision)
		if e, ok := errors.AsType[*stardust.Error](err); !ok || e.Code != stardust.CodeForgotten {
			r.Fatalf("forgotten revision %d: %v", tree.revision, err)
		}
	}
}

// withFault fails one of the first disk operations of a step, checks what a kill at that
// point would leave, and repeats the step.
func (r *retentionRun) withFault(s step, operations int) {
	disk := &faultyDisk{err: syscall.ENOSPC, n: 1 + r.random.IntN(operations)}
	if r.random.IntN(3) > 0 {
		disk.err, disk.lying = syscall.EIO, r.random.IntN(2) == 0
	}
	r.disk.Store(disk)
	err := r.whileOthersRead(s)
	r.disk.Store(&faultyDisk{})
	if err == nil {
		return
	}
	r.Logf("%s, operation %d (%v): %v", s.name, disk.n, disk.kind, err)
	if e, ok := errors.AsType[*stardust.Error](err); !ok || !disk.repair() || e.Status != stardust.StatusIO || full(disk.err) != (e.Code == stardust.CodeNoSpace) {
		r.Fatalf("the error does not match the fault, %v", disk.err)
	}
	killed := newSession(r.path + ".killed")
	r.must(errors.Join(copyFile(r.path, killed.path), copyFile(r.path+"-wal", killed.path+"-wal")))
	r.must(killed.open())
	r.must(errors.Join(r.readKept(killed.db), checkClean(killed.db), killed.close()))
	r.must(r.whileOthersRead(s))
}

// whileOthersRead runs a step while the kept revisions are read through the writer's handle
// and through a new one, which has nothing cached.
func (r *retentionRun) whileOthersRead(s step) error {
	other := newSession(r.path)
	other.options.ReadOnly = true
	r.must(other.open())
	var over atomic.Bool
	reading, outcome := make(chan struct{}), make(chan error)
	go func() {
		close(reading)
		var err error
		for last := false; err == nil && !last; {
			last = over.Load()
			err = errors.Join(r.readKept(other.db), r.readKept(r.db))
		}
		outcome <- err
	}()
	<-reading
	err := s.run(r.session)
	over.Store(true)
	r.must(errors.Join(<-outcome, other.close()))
	return err
}

// readKept compares every file of every kept revision.
func (r *retentionRun) readKept(db *stardust.DB) error {
	for _, tree := range r.kept {
		past, err := db.AsOf(tree.revision)
		if err != nil {
			return err
		}
		for name, want := range tree.files {
			record, err := nodes.Resolve(past.Tree(), name)
			if err != nil {
				return err
			}
			got, err := load(db, record.Digest)
			if err != nil {
				return err
			}
			if !bytes.Equal(got, want) {
				return fmt.Errorf("%s has wrong bytes at revision %d", name, tree.revision)
			}
		}
	}
	return nil
}
