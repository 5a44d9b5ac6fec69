package main

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/objectstore"
)

func newPushCommand(e *env) *cobra.Command {
	var at revision
	p := pushing{env: e}
	cmd := &cobra.Command{
		Use:   "push FILE [TO]",
		Short: "Send new commits to a bucket or another file",
		Long: `Send new data to the database at TO: a URL such as s3://bucket/path, a directory, or
a database file. TO defaults to FILE's origin, or else to the one place that it was
pushed to. The first push creates the database there. FILE may be in use.

An interrupted push keeps its progress, and the next one resumes. If the histories
have diverged, nothing is sent and the error says where they diverged.

An encrypted database stays encrypted in the bucket, with the same keys, unless
--plain is given. With --encrypt, a new bucket is encrypted with its own keys,
whether or not FILE is encrypted.`,
		Example: `  stardust push photos.stardust s3://backups/photos
  stardust push photos.stardust /mnt/usb/photos.stardust
  stardust push photos.stardust s3://backups/photos --at 1200
  stardust push photos.stardust s3://backups/photos --follow
  stardust push photos.stardust s3://backups/photos --encrypt`,
		Args:    arguments(1, 2),
		GroupID: groupBuckets,
		RunE: func(cmd *cobra.Command, args []string) error {
			p.toOrigin = len(args) < 2
			err := e.ReadBeside(cmd.Context(), args[0], func(db *stardust.DB) error {
				to, err := otherPlace(cmd.Context(), db, args)
				if err != nil {
					return err
				}
				if p.at, err = at.of(db); err != nil {
					return err
				}
				return p.run(cmd.Context(), args[0], db, to)
			})
			return ui.Stopped(cmd.Context(), err, "what was pushed so far is kept; run the same command again to continue")
		},
		ValidArgsFunction: complete(e, completeFile, completeLocal),
	}
	cmd.Flags().BoolVar(&p.follow, "follow", false, "keep pushing new commits until interrupted")
	cmd.Flags().DurationVar(&p.every, "every", time.Second, "with --follow, how often to check for new commits")
	cmd.Flags().StringVar(&p.metrics, "metrics", "", "with --follow, serve Prometheus metrics at /metrics on this address")
	cmd.Flags().Var(&at, "at", "stop at this revision, tag or time, omitting content that only later commits reference")
	cmd.MarkFlagsMutuallyExclusive("at", "follow")
	e.Keys.AddNewFlags(cmd.Flags())
	cmd.Flags().BoolVar(&p.plain, "plain", false, "do not encrypt the copy of an encrypted database")
	cmd.MarkFlagsMutuallyExclusive("plain", "encrypt")
	jsonFlag(cmd, &p.json)
	return cmd
}

// otherPlace returns the place that the second argument names, or that the
// database came from, or was pushed to.
func otherPlace(ctx context.Context, db *stardust.DB, args []string) (open.Place, error) {
	if len(args) < 2 {
		origin, err := bucketdb.Origin(ctx, db)
		if err != nil {
			return open.Place{}, err
		}
		if origin == "" {
			return onlyPush(db, args[0])
		}
		return open.FindPlace(origin)
	}
	p, err := open.FindPlace(args[1])
	if err == nil {
		err = p.CheckOther(args[0])
	}
	return p, err
}

// wholeName is the length in bytes up to which bucketdb.Pushes returns a name as it was recorded.
const wholeName = 400

// onlyPush returns the place that a file was pushed to, if there is just one.
func onlyPush(db *stardust.DB, file string) (open.Place, error) {
	places, err := bucketdb.Pushes(db)
	switch {
	case err != nil:
		return open.Place{}, err
	case len(places) == 0, len(places) == 1 && (len(places[0]) > wholeName || !strings.ContainsAny(places[0], `/\`)):
		return open.Place{}, ui.Usagef("%s has no recorded origin; name the other place, such as s3://bucket/path", ui.Quote(file))
	case len(places) > 1:
		return open.Place{}, ui.Usagef("%s was pushed to several places; name one of %q", ui.Quote(file), places)
	}
	return open.FindPlace(places[0])
}

// pushing is a push command.
type pushing struct {
	env     *env
	at      int64 // zero means the latest
	follow  bool
	every   time.Duration
	metrics string
	json    bool
	plain   bool
	// toOrigin says that nobody named the place, so it must have the database already.
	toOrigin bool
	// place is the name under which the file records it.
	place string
	// record notes the place in the file, once.
	record func()
}

// carry runs a push. The place is recorded as soon as it has anything, since a push may be killed.
func (p *pushing) carry(to open.Place, push func(progress func(bucketdb.Progress)) (*bucketdb.Report, error)) error {
	return carry(p.env, "push", "Pushed", to, p.json, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
		report, err := push(func(done bucketdb.Progress) {
			p.record()
			progress(done)
		})
		if err == nil {
			p.record()
		}
		return report, err
	})
}

func (p *pushing) run(ctx context.Context, file string, db *stardust.DB, to open.Place) error {
	p.place, _ = to.Absolute() // RecordPush tells of a failure
	p.record = sync.OnceFunc(func() { p.env.RecordPush(db, to) })
	if to.File != "" {
		if p.env.Keys.Encrypt {
			return ui.Usagef("--encrypt is for a bucket; stardust clone %s %s --encrypt makes an encrypted file", ui.Quote(file), ui.Quote(to.Text))
		}
		return p.toFile(ctx, file, db, to)
	}
	return to.InStore(ctx, &p.env.Opener, !p.env.NoCreate, func(store objectstore.Store) error {
		if p.env.NoCreate && errors.Is(open.CheckDatabase(ctx, store), bucketdb.ErrNoDatabase) {
			return p.env.MayCreate(open.Redacted(to.Text))
		}
		if p.toOrigin && errors.Is(open.CheckDatabase(ctx, store), bucketdb.ErrNoDatabase) {
			return errors.New("the file came from here or was pushed here, but the database is gone; name the URL to start a new one")
		}
		keys := &p.env.Keys
		if keys.Given() && !keys.Encrypt && !p.plain && !db.Encrypted() && errors.Is(open.CheckDatabase(ctx, store), bucketdb.ErrNoDatabase) {
			if err := p.env.RefusePlain(open.Redacted(to.Text), "add --encrypt, or --plain"); err != nil {
				return err
			}
		}
		store, err := p.env.UnlockNew(ctx, store, db)
		if err == nil {
			store, err = p.env.GuardPush(ctx, to, store, db, p.plain)
		}
		if err != nil {
			return err
		}
		if p.follow {
			p.record()
			return p.following(ctx, db, store, to)
		}
		return p.carry(to, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
			return bucketdb.Push(ctx, db, store, &bucketdb.PushOptions{At: p.at, Place: p.place, Plain: p.plain, Progress: progress, Now: p.env.Now, Problem: p.env.Problem})
		})
	})
}

// toFile makes a missing file a clone.
func (p *pushing) toFile(ctx context.Context, file string, db *stardust.DB, to open.Place) error {
	if p.follow {
		return ui.Usagef("--follow pushes to a bucket; %s is a file", ui.Quote(to.Text))
	}
	if _, err := os.Stat(to.File); isMissing(err) {
		if err := p.env.MayCreate(to.Text); err != nil {
			return err
		}
		if !db.Encrypted() && !p.plain {
			if err := p.env.CheckPlainCopy(to.Text, ""); err != nil {
				return err
			}
		}
		return p.carry(to, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
			origin, err := open.Place{Text: file, File: file}.Absolute()
			if err != nil {
				return new(bucketdb.Report), err
			}
			return bucketdb.CloneFile(ctx, db, to.File, &bucketdb.PullOptions{At: p.at, Plain: p.plain, URL: origin, Progress: progress})
		})
	}
	return to.InFile(ctx, &p.env.Opener, true, func(other *stardust.DB) error {
		return p.carry(to, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
			return bucketdb.Copy(ctx, db, other, &bucketdb.PullOptions{At: p.at, Plain: p.plain, Progress: progress})
		})
	})
}
