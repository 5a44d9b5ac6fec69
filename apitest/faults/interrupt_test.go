package faults

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime/pprof"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// Who makes a call, and how it is interrupted.
const (
	canceledHolder = "canceled in the holder"
	canceledGuest  = "canceled in a guest"
	killedGuest    = "killed in a guest"
)

// interruption is one call, and one way to interrupt it. A step is a change of the holder's disk, or what the
// call itself takes for one.
type interruption struct {
	call, how string
	file      string // to be copied
	bucket    objectstore.Store
}

func TestAfterAnyInterruptionTheNextWriteWorks(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	for name, call := range longCalls {
		file, bucket := fileFor(t, name)
		ways := []string{canceledHolder, canceledGuest, killedGuest}
		if call.holderOnly || system.Windows {
			ways = ways[:1]
		}
		for _, how := range ways {
			t.Run(name+"/"+how, interruption{name, how, file, bucket}.sweep)
		}
	}
}

func (in interruption) sweep(t *testing.T) {
	const sample = 6
	var steps int64
	t.Run("never", func(t *testing.T) { steps = in.at(t, 0) })
	if steps == 0 {
		t.Fatal("the call has no steps")
	}
	stride := 1 + steps/sample
	isCheap := in.call == "compact" && in.how == canceledHolder
	if longTests() || isCheap {
		stride = 1
	}
	for step := 1 + stride/2; step <= steps && !t.Failed(); step += stride {
		t.Run(fmt.Sprint(step), func(t *testing.T) { in.at(t, step) })
	}
}

// at interrupts the call at a step, and goes on with the same handles. It returns how many steps there were.
func (in interruption) at(t *testing.T, last int64) int64 {
	pprof.SetGoroutineLabels(pprof.WithLabels(t.Context(), pprof.Labels("test", t.Name())))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var steps atomic.Int64
	var counting atomic.Bool
	step := func() {
		if counting.Load() && steps.Add(1) == last {
			cancel()
			_ = clock.Sleep(t.Context(), 5*time.Millisecond) // so that the holder mostly learns of it within this step
		}
	}
	path := filepath.Join(need.FastDir(t), "db")
	kit.Must(t, copyFile(in.file, path))
	options := optionsFor(in.call)
	access.SetHook(options, func(_ container.Op, do func() error) error {
		step()
		return do()
	})
	holder := openUntilTheEnd(t, path, options)
	setPace(holder, 20, step)
	c := caller{holder, path + "-out", in.bucket, step}
	if in.how != canceledHolder {
		c.db = openUntilTheEnd(t, path, optionsFor(in.call))
	}

	if in.call != "pull" { // so that the call meets a copy
		wantWrites(t, c.db)
	}
	counting.Store(true)
	if in.how == killedGuest {
		in.inChild(ctx, t, path, step)
	} else {
		wantCanceledOrDone(ctx, t, longCalls[in.call].run(ctx, c))
	}
	counting.Store(false)

	wantNothingLeft(t, holder, c.db)
	if in.call == "pull" { // first, since a write would make the file diverge
		kit.Must(t, longCalls[in.call].run(t.Context(), c))
	}
	for _, db := range []*stardust.DB{holder, c.db} {
		wantWrites(t, db)
	}
	if in.call != "pull" {
		kit.Must(t, longCalls[in.call].run(t.Context(), c))
	}
	kit.Must(t, checkClean(holder))
	return steps.Load()
}

func openUntilTheEnd(t *testing.T, path string, options *stardust.Options) *stardust.DB {
	db, _, err := stardust.OpenTree(path, options)
	kit.Must(t, err)
	t.Cleanup(func() { kit.Must(t, db.Close()) })
	return db
}

func wantCanceledOrDone(ctx context.Context, t *testing.T, err error) {
	if err == nil {
		return
	}
	e, hasStatus := errors.AsType[*stardust.Error](err)
	canceled := errors.Is(err, context.Canceled)
	if hasStatus {
		canceled = e.Status == stardust.StatusCanceled || e.Code == stardust.CodeUnknownOutcome // a holder may be slow to answer
	}
	if !canceled || ctx.Err() == nil {
		t.Errorf("the call says: %v", err)
	}
}

// wantWrites makes a write and an exclusive transaction. They fail behind a turn that is left over, and do not take it away.
func wantWrites(t *testing.T, db *stardust.DB) {
	tree := db.Tree().WithContext(commit.WithBackgroundWrite(t.Context()))
	kit.Must(t, errorOf(tree.WriteFile("after", []byte("a write"), nil)))
	kit.Must(t, errorOf(tree.Exclusively(func(b *stardust.Batch) error { return b.Delete("after", nil) })))
}

// resident matches the goroutines of the test itself, and those that an idle database has.
var resident = regexp.MustCompile(`testing\.tRunner|\(\*Queue\)\.run|\(\*holderLink\)\.reconnectOnDisconnect|holder\.(Listen|\(\*Server\)\.accept|\(\*Conn\[\.\.\.\]\)\.(write|receive))`)

// goroutinesOf returns the stacks of a test's other goroutines.
func goroutinesOf(t *testing.T) (stacks []string) {
	var profile strings.Builder
	kit.Must(t, pprof.Lookup("goroutine").WriteTo(&profile, 1))
	for stack := range strings.SplitSeq(profile.String(), "\n\n") {
		if strings.Contains(stack, fmt.Sprintf("%q", t.Name())) && !resident.MatchString(stack) {
			stacks = append(stacks, stack)
		}
	}
	return stacks
}

// wantNothingLeft waits until no pin, memory or goroutine is left.
func wantNothingLeft(t *testing.T, holder, caller *stardust.DB) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var left []string
	_ = kit.Poll(ctx, func() bool {
		left = goroutinesOf(t)
		for kind := range container.PinTurn + 1 {
			pins, err := access.Engine(holder).Container.Pins(kind)
			kit.Must(t, err)
			if kind == container.PinLease && (*core.DB)(caller).IsGuest() { // a guest has one as long as it lives
				pins = pins[1:]
			}
			if len(pins) > 0 {
				left = append(left, fmt.Sprintf("pins of kind %d: %v", kind, pins))
			}
		}
		held := access.Engine(holder).Payloads.MemoryInUse() + access.Engine(caller).Payloads.MemoryInUse()
		if held != 0 {
			left = append(left, fmt.Sprint(held, " bytes of memory"))
		}
		return left == nil
	})
	if left != nil {
		t.Errorf("left over: %s", left)
	}
}

// inChild makes the call in another process, which is killed when ctx ends.
func (in interruption) inChild(ctx context.Context, t *testing.T, path string, step func()) {
	child := kit.Child(t, "TestChildMakesALongCall", in.call, path)
	answers, noInput := child.StdinPipe()
	output, noOutput := child.StdoutPipe()
	kit.Must(t, noInput, noOutput, child.Start())
	defer context.AfterFunc(ctx, func() { _ = child.Process.Kill() })()
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if lines.Text() == "step" {
			step()
			_, _ = fmt.Fprintln(answers) // it may be dead
		} else {
			t.Log(lines.Text())
		}
	}
	err := child.Wait()
	if ctx.Err() == nil {
		kit.Must(t, err)
	}
}

func TestChildMakesALongCall(t *testing.T) {
	args := kit.ChildArgs(t)
	call, path := args[0], args[1]
	kit.Must(t, longCalls[call].run(t.Context(), caller{db: openUntilTheEnd(t, path, optionsFor(call)), out: path + "-out", step: func() {
		fmt.Println("step")
		_, _ = os.Stdin.Read(make([]byte, 1))
	}}))
}

// caller is what a long call works with.
type caller struct {
	db     *stardust.DB
	out    string // a path for what it makes
	bucket objectstore.Store
	step   func() // may interrupt it
}

// longCall is one that the sweep interrupts.
type longCall struct {
	run        func(context.Context, caller) error
	holderOnly bool
}

func errorOf[T any](_ T, err error) error { return err }

// stepOn returns a callback for progress.
func stepOn[T any](c caller) func(T) { return func(T) { c.step() } }

// polled makes a step of each look at a context, as SQLite takes within a statement. A context that is derived
// from it hides those looks, so it goes to the engine itself.
type polled struct {
	context.Context //nolint:containedctx // it is one
	step            func()
}

func (p polled) Err() error {
	p.step()
	return p.Context.Err()
}

type steppingReader struct {
	io.Reader
	step func()
}

func (r steppingReader) Read(p []byte) (int, error) {
	r.step()
	return r.Reader.Read(p[:min(len(p), 1<<20)])
}

var longCalls = map[string]longCall{
	"compact": {run: func(ctx context.Context, c caller) error {
		return errorOf(c.db.Compact(ctx, &stardust.CompactOptions{Progress: stepOn[stardust.ScanProgress](c)}))
	}},
	"erase": {run: func(ctx context.Context, c caller) error {
		return errorOf(c.db.Erase(ctx, "/secret", &stardust.EraseOptions{IfExists: true}))
	}},
	"forget": {run: func(ctx context.Context, c caller) error {
		return errorOf(c.db.Forget(ctx, &stardust.ForgetOptions{KeepLast: 1}))
	}},
	"import": {run: func(ctx context.Context, c caller) error {
		from := fstest.MapFS{"in/large": {Data: noise.Bytes(7, 5<<20)}, "in/a/b": {Data: []byte("b")}, "in/c": {Data: []byte("c")}}
		return errorOf(c.db.Tree().Import(ctx, from, "/", &stardust.ImportOptions{Progress: stepOn[stardust.Progress](c)}))
	}},
	"export": {run: func(ctx context.Context, c caller) error {
		return errorOf(c.db.Tree().Export(ctx, "/", c.out, &stardust.ExportOptions{Replace: true, Change: stepOn[stardust.TransferChange](c)}))
	}},
	"backup": {run: func(ctx context.Context, c caller) error {
		return cmp.Or(c.db.Backup(ctx, c.out, &stardust.BackupOptions{Progress: stepOn[stardust.ScanProgress](c)}), os.RemoveAll(c.out))
	}},
	"check": {run: func(ctx context.Context, c caller) error {
		report, err := c.db.Check(ctx, &stardust.CheckOptions{Progress: stepOn[stardust.ScanProgress](c)})
		if report != nil && len(report.Problems) > 0 {
			return fmt.Errorf("problems: %v", report.Problems)
		}
		return err
	}},
	"a batch": {run: func(ctx context.Context, c caller) error {
		return errorOf(c.db.Tree().WithContext(ctx).Exclusively(func(b *stardust.Batch) error {
			defer c.step()
			upload := steppingReader{bytes.NewReader(noise.Bytes(8, 5<<20)), c.step}
			return cmp.Or(errorOf(b.ReadFile("secret")), b.WriteFile("small", []byte("small"), nil), b.Put("upload", upload, nil))
		}))
	}},
	"pull": {holderOnly: true, run: func(ctx context.Context, c caller) error {
		bucket := storetest.Faulty(c.bucket, storetest.FaultyOptions{Script: func(string, objectstore.Path) storetest.Fault {
			c.step()
			return storetest.Fault{}
		}})
		return errorOf(bucketdb.Pull(ctx, c.db, bucket, nil))
	}},
	// The calls for keys take no context, so this one can end only between them.
	"a change of keys": {holderOnly: true, run: func(ctx context.Context, c caller) error {
		key, err := c.db.AddPassphrase("another", "")
		if err != nil || ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		}
		return c.db.RemoveKey(key.Number)
	}},
	"compact, within statements": {holderOnly: true, run: func(ctx context.Context, c caller) error {
		return errorOf(access.Engine(c.db).Compact(polled{ctx, c.step}, false, nil))
	}},
	"forget, within statements": {holderOnly: true, run: func(ctx context.Context, c caller) error {
		return errorOf(access.Engine(c.db).Forget(polled{ctx, c.step}, engine.ForgetOptions{Policy: retain.Policy{Last: 1}}))
	}},
	"check, within statements": {holderOnly: true, run: func(ctx context.Context, c caller) error {
		var problems []error
		err := access.Engine(c.db).Catalog.Read(ctx, catalog.LatestRevision, func(v *catalog.View) error {
			return errorOf(v.Check(polled{ctx, c.step}, func(problem error) { problems = append(problems, problem) }))
		})
		if problems != nil {
			return fmt.Errorf("problems: %v", problems)
		}
		return err
	}},
	"backup, within statements": {holderOnly: true, run: func(ctx context.Context, c caller) error {
		return cmp.Or(access.Engine(c.db).Backup(polled{ctx, c.step}, c.out, nil), os.RemoveAll(c.out))
	}},
}

// optionsFor returns those of a process that makes a call, or holds its file.
func optionsFor(call string) *stardust.Options {
	options := &stardust.Options{Shared: !longCalls[call].holderOnly, LockTimeout: time.Minute}
	options.Encryption = encryptionOfTests()
	if call == "a change of keys" {
		options.Encryption = &stardust.Encryption{Passphrase: "first"}
		access.CheapenKeys(options)
	}
	return options
}

// fileFor returns a database in which a call has work to do, and for a pull a bucket that is ahead of it.
func fileFor(t *testing.T, call string) (path string, bucket objectstore.Store) {
	path = filepath.Join(need.FastDir(t), "db")
	options := optionsFor(call)
	options.Now = func() time.Time { return time.Now().Add(-time.Hour) } // a guest's forget waits for fresh commits
	db, tree, err := stardust.OpenTree(path, options)
	kit.Must(t, err)
	defer func() { kit.Must(t, db.Close()) }()
	change := func(round uint64) {
		b := tree.NewBatch(nil)
		for i := range uint64(8) {
			kit.Must(t, b.WriteFile(fmt.Sprint("file", i), noise.Bytes(100*round+i, 9000), nil))
		}
		kit.Must(t, b.WriteFile("secret", noise.Bytes(round, 50_000), nil), errorOf(b.Commit()))
	}
	for round := range uint64(4) {
		change(round + 1)
	}
	kit.Must(t, errorOf(db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 3})))
	if call != "pull" {
		return path, nil
	}
	bucket = memory.New(nil)
	kit.Must(t, errorOf(bucketdb.Push(t.Context(), db, bucket, nil)))
	source := bucket
	if options.Encryption != nil {
		source, err = bucketdb.Encrypt(t.Context(), bucket, options.Encryption)
		kit.Must(t, err)
	}
	kit.Must(t, errorOf(bucketdb.Clone(t.Context(), source, path+"2", nil)))
	for round := range uint64(2) {
		change(round + 5)
		kit.Must(t, errorOf(db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 3})), errorOf(bucketdb.Push(t.Context(), db, bucket, nil)))
	}
	return path + "2", bucket
}
