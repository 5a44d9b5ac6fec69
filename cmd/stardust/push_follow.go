package main

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/objectstore"
)

// follow pushes until it is told to stop, which is not a failure, and then once more.
func (p *pushing) follow(ctx context.Context, args []string, pace *following) error {
	if err := pace.check(); err != nil {
		return err
	}
	ctx, restore := stopOnSignal(ctx, syscall.SIGQUIT) // some images stop their programs with it
	defer restore()
	// A stop that comes early must leave time to open both sides for the last push.
	opening, cancel := clock.Linger(ctx, pace.stopTimeout)
	defer cancel()
	if p.env.ErrTerminal && !p.env.Keys.Given() {
		opening = ctx // Ctrl-C must end a prompt for a passphrase
	}
	return p.open(opening, args, func(db *stardust.DB, to open.Place) error {
		if to.File != "" {
			return ui.Usagef("--follow pushes to a bucket; %s is a file", ui.Quote(to.Text))
		}
		err := p.inBucket(opening, db, to, func(store objectstore.Store) error {
			p.record()
			options, end, err := pace.watch(opening, p.env, to, p.env.Notice)
			if err != nil {
				return err
			}
			defer end()
			options.Place, options.Plain = p.place, p.plain
			watch := options.Status
			options.Status = func(s bucketdb.Status) {
				watch(s)
				p.report(to, s)
			}
			return bucketdb.Follow(ctx, db, store, &options)
		})
		if opening != ctx && errors.Is(err, context.Canceled) { // the bucket did not open in time
			err = fmt.Errorf("%w within %v", bucketdb.ErrNotPushed, pace.stopTimeout)
		}
		return adviseOnUnpushed(err, args[0], to)
	})
}

// report prints what a push has sent.
func (p *pushing) report(to open.Place, s bucketdb.Status) {
	switch {
	case s.Report == nil, s.Err != nil:
	case p.json:
		_ = p.env.PrintJSON(carriedReport(s.Report)) // see Flush
	case s.Report.Batches > 0:
		p.env.Println(carriedText("push", "Pushed", p.env.Name(open.Redacted(to.Text)), s.Report))
	}
	_ = p.env.Out.Flush() // a reader of the pipe waits for it; a broken pipe also fails the next write
}
