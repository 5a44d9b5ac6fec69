package main

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/objectstore"
)

func newPushCommand(e *env) *cobra.Command {
	var at revision
	p := pushing{env: e}
	cmd := &cobra.Command{
		Use:   "push FILE [TO]",
		Short: "Send new commits to a bucket or another file",
		Long: `Send new data to the database at TO: a URL such as s3://bucket/path, a directory, or
a database file. TO defaults to FILE's origin. The first push creates the database
there. FILE may be in use.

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
			err := e.readBeside(cmd.Context(), args[0], func(db *stardust.DB) error {
				to, err := otherPlace(cmd.Context(), db, args)
				if err != nil {
					return err
				}
				if p.at, err = at.of(db); err != nil {
					return err
				}
				return p.run(cmd.Context(), args[0], db, to)
			})
			return stopped(cmd.Context(), err, "what was pushed so far is kept; run the same command again to continue")
		},
		ValidArgsFunction: e.complete(completeFile, completeLocal),
	}
	cmd.Flags().BoolVar(&p.follow, "follow", false, "keep pushing new commits until interrupted")
	cmd.Flags().DurationVar(&p.every, "every", time.Second, "with --follow, how often to check for new commits")
	cmd.Flags().StringVar(&p.metrics, "metrics", "", "with --follow, serve Prometheus metrics at /metrics on this address")
	cmd.Flags().Var(&at, "at", "stop at this revision, tag or time, omitting content that only later commits reference")
	cmd.MarkFlagsMutuallyExclusive("at", "follow")
	e.keys.addNewFlags(cmd.Flags())
	cmd.Flags().BoolVar(&p.plain, "plain", false, "do not encrypt the copy of an encrypted database")
	cmd.MarkFlagsMutuallyExclusive("plain", "encrypt")
	jsonFlag(cmd, &p.json)
	return cmd
}

// otherPlace returns the place that the second argument names, or that the
// database came from.
func otherPlace(ctx context.Context, db *stardust.DB, args []string) (place, error) {
	if len(args) < 2 {
		origin, err := bucketdb.Origin(ctx, db)
		if err != nil {
			return place{}, err
		}
		if origin == "" {
			return place{}, usagef("%s has no recorded origin; name the other place, such as s3://bucket/path", quote(args[0]))
		}
		return findPlace(origin)
	}
	p, err := findPlace(args[1])
	if err == nil {
		err = p.other(args[0])
	}
	return p, err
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
	// record notes the place in the file, once.
	record func()
}

// carry runs a push. The place is recorded as soon as it has anything, since a push may be killed.
func (p *pushing) carry(to place, push func(progress func(bucketdb.Progress)) (*bucketdb.Report, error)) error {
	return p.env.carry("push", "Pushed", to, p.json, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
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

// recordPush notes a place in the file, so that forget can ask before it ends the pushes.
func (e *env) recordPush(db *stardust.DB, to place) {
	name, err := to.lasting()
	if err == nil {
		err = bucketdb.RecordPush(db, name)
	}
	if err != nil {
		e.notice("the file does not record this push, so forget will not warn that it ends pushing: %s", explain(err))
	}
}

func (p *pushing) run(ctx context.Context, file string, db *stardust.DB, to place) error {
	p.record = sync.OnceFunc(func() { p.env.recordPush(db, to) })
	if to.file != "" {
		if p.env.keys.encrypt {
			return usagef("--encrypt is for a bucket; stardust clone %s %s --encrypt makes an encrypted file", quote(file), quote(to.text))
		}
		return p.toFile(ctx, file, db, to)
	}
	return to.inStore(ctx, p.env, !p.env.noCreate, func(store objectstore.Store) error {
		if p.env.noCreate && errors.Is(checkDatabase(ctx, store), bucketdb.ErrNoDatabase) {
			return p.env.mayCreate(redacted(to.text))
		}
		if p.toOrigin && errors.Is(checkDatabase(ctx, store), bucketdb.ErrNoDatabase) {
			return errors.New("the file came from here, but the database is gone; name the URL to start a new one")
		}
		keys := &p.env.keys
		if keys.given() && !keys.encrypt && !p.plain && !db.Encrypted() && errors.Is(checkDatabase(ctx, store), bucketdb.ErrNoDatabase) {
			if err := p.env.refusePlain(redacted(to.text), "add --encrypt, or --plain"); err != nil {
				return err
			}
		}
		store, err := p.env.unlockNew(ctx, store, db)
		if err != nil {
			return err
		}
		if p.follow {
			p.record()
			return p.following(ctx, db, store, to)
		}
		return p.carry(to, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
			return bucketdb.Push(ctx, db, store, &bucketdb.PushOptions{At: p.at, Plain: p.plain, Progress: progress, Now: p.env.now, Problem: p.env.problem})
		})
	})
}

// toFile makes a missing file a clone.
func (p *pushing) toFile(ctx context.Context, file string, db *stardust.DB, to place) error {
	if p.follow {
		return usagef("--follow pushes to a bucket; %s is a file", quote(to.text))
	}
	if _, err := os.Stat(to.file); isMissing(err) {
		if err := p.env.mayCreate(to.text); err != nil {
			return err
		}
		if !db.Encrypted() && !p.plain {
			if err := p.env.checkPlainCopy(to.text, ""); err != nil {
				return err
			}
		}
		return p.carry(to, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
			origin, err := place{file, file}.lasting()
			if err != nil {
				return new(bucketdb.Report), err
			}
			return bucketdb.CloneFile(ctx, db, to.file, &bucketdb.PullOptions{At: p.at, Plain: p.plain, URL: origin, Progress: progress})
		})
	}
	return to.inFile(ctx, p.env, true, func(other *stardust.DB) error {
		return p.carry(to, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
			return bucketdb.Copy(ctx, db, other, &bucketdb.PullOptions{At: p.at, Plain: p.plain, Progress: progress})
		})
	})
}
