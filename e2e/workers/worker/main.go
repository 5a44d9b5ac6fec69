// Command worker is one process of a service under load.
//
//	worker FILE NAME
//
// Each of its callers counts in a file of its own below /NAME, and prints the path and each count that
// was acknowledged. The first failure ends the worker with status 1. SIGTERM ends it with status 0.
// With the variable WORKER_TAKES_TURNS, some writes are exclusive transactions.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
)

const callers = 6

func main() {
	if err := run(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, os.Args[2], err)
		os.Exit(1)
	}
}

func run(file, name string) error {
	stopped, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	db, tree, err := stardust.OpenTree(file, &stardust.Options{Shared: true, LockTimeout: time.Minute})
	if err != nil {
		return err
	}
	work, ctx := errgroup.WithContext(stopped)
	work.Go(func() error { return (*core.DB)(db).Maintain(ctx, nil) })
	for caller := range callers {
		work.Go(func() error { return count(ctx, tree, fmt.Sprintf("/%s/%d", name, caller)) })
	}
	return errors.Join(work.Wait(), db.Close())
}

// count makes each write depend on the one before. So it fails if a commit is lost or made twice.
func count(ctx context.Context, tree stardust.Tree, path string) error {
	var last int
	for ctx.Err() == nil {
		text, read, err := tree.ReadVersion(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		var stored int
		_, _ = fmt.Sscan(string(text), &stored) // a new file counts from zero
		if last > 0 && stored != last {
			return fmt.Errorf("%s has %d after the write of %d", path, stored, last)
		}
		last = stored + 1
		options := &stardust.PutOptions{Parents: true, New: stored == 0, ExpectedRevision: read.Revision}
		if err := write(tree, path, last, options); err != nil {
			return err
		}
		fmt.Println(path, last)
	}
	return nil
}

// write is mostly a small put. Now and then it is a larger one, or a batch.
func write(tree stardust.Tree, path string, count int, options *stardust.PutOptions) (err error) {
	text := fmt.Appendln(nil, count, path)
	if count%7 == 0 {
		text = bytes.Repeat(text, 20_000)
	}
	edit := func(b *stardust.Batch) error { return b.WriteFile(path, text, options) }
	switch {
	case count%3 == 0 && os.Getenv("WORKER_TAKES_TURNS") != "":
		_, err = tree.Exclusively(edit)
	case count%5 == 0:
		_, err = tree.Transact(edit)
	default:
		_, err = tree.WriteFile(path, text, options)
	}
	return err
}
