package faults

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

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
		return errorOf(c.db.Compact(ctx, &stardust.CompactOptions{Progress: stepOn[stardust.CompactProgress](c)}))
	}},
	"erase": {run: func(ctx context.Context, c caller) error {
		return errorOf(c.db.Erase(ctx, "/secret", &stardust.EraseOptions{IfExists: true}))
	}},
	"forget": {run: func(ctx context.Context, c caller) error {
		return errorOf(c.db.Forget(ctx, &stardust.ForgetOptions{KeepLast: 1}))
	}},
	"import": {run: func(ctx context.Context, c caller) error {
		from := fstest.MapFS{"in/large": {Data: noise.Bytes(7, 5<<20)}, "in/a/b": {Data: []byte("b")}, "in/c": {Data: []byte("c")}}
		return errorOf(c.db.Tree().Import(ctx, from, 0, &stardust.ImportOptions{Progress: stepOn[stardust.Progress](c)}))
	}},
	"export": {run: func(ctx context.Context, c caller) error {
		return errorOf(c.db.Tree().Export(ctx, 0, c.out, &stardust.ExportOptions{Replace: true, Change: stepOn[stardust.TransferChange](c)}))
	}},
	"backup": {run: func(ctx context.Context, c caller) error {
		return cmp.Or(c.db.Backup(ctx, c.out, &stardust.BackupOptions{Progress: stepOn[stardust.BackupProgress](c)}), os.RemoveAll(c.out))
	}},
	"check": {run: func(ctx context.Context, c caller) error {
		report, err := c.db.Check(ctx, &stardust.CheckOptions{Progress: stepOn[stardust.CheckProgress](c)})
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
		err := access.Engine(c.db).Catalog.Read(ctx, catalog.Live, func(v *catalog.View) error {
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
	options.Encryption, options.FastCommits = encryptionOfTests(), wantsFastCommits()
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
