package care

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/bucketurl"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/objectstore"
)

func newPushCommand(e *cli.Env) *cobra.Command {
	var at cli.RevisionFlag
	var follow bool
	var pace followFlags
	p := pushCommand{env: e}
	cmd := &cobra.Command{
		Use:   "push FILE [TO]",
		Short: "Send new commits to a bucket or another file",
		Long: `Send new data to the remote TO: a URL such as s3://bucket/path, a directory, or a
database file. The first push creates the database there. FILE may be in use.

TO defaults to the remote that FILE was cloned from. If there is none, and FILE was
pushed to just one remote, that one is used.

An interrupted push keeps its progress, and the next one resumes. If FILE and TO each
have commits that the other lacks, they have diverged. Nothing is sent then, and the
error says where they diverged; see stardust pull --replay.

An encrypted database stays encrypted in the bucket, with the same keys, unless
--plain is given. With --encrypt, a new bucket is encrypted with its own keys,
whether or not FILE is encrypted; see stardust clone for how to name them.

With --follow it pushes each new commit. When it is told to stop, it pushes once
more. If that does not succeed within --stop-timeout, the exit code is 1.`,
		Example: `  stardust push photos.stardust s3://backups/photos
  stardust push photos.stardust /mnt/usb/photos.stardust
  stardust push photos.stardust s3://backups/photos --at 1200
  stardust push photos.stardust s3://backups/photos --follow
  stardust push photos.stardust s3://backups/photos --encrypt`,
		Args:    cli.RequireArguments(1, 2),
		GroupID: cli.GroupBuckets,
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if follow {
				err = p.follow(cmd.Context(), args, &pace)
			} else {
				err = p.pushOnce(cmd.Context(), args, &at)
			}
			return ui.Stopped(cmd.Context(), err, "what was pushed so far is kept; run the same command again to continue")
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompleteLocal),
	}
	cmd.Flags().BoolVar(&follow, "follow", false, "keep pushing new commits until interrupted")
	pace.addFlags(cmd, "with --follow, ")
	cmd.Flags().Var(&at, "at", "stop at this revision, tag or time, omitting content that only later commits reference")
	cmd.MarkFlagsMutuallyExclusive("at", "follow")
	e.Keys.AddNewFlags(cmd.Flags())
	cmd.Flags().BoolVar(&e.Keys.Plain, "plain", false, "do not encrypt the copy of an encrypted database")
	cmd.MarkFlagsMutuallyExclusive("plain", "encrypt")
	cli.AddJSONFlag(cmd, &p.json)
	return cmd
}

// chooseRemote returns the remote that the second argument names, or that the database came from, or was pushed to.
func chooseRemote(ctx context.Context, e *cli.Env, db *stardust.DB, args []string) (open.Remote, error) {
	if len(args) < 2 {
		return storedRemote(ctx, e, db, args[0])
	}
	p, err := open.FindRemote(args[1])
	if err == nil {
		err = p.CheckOther(args[0])
	}
	return p, err
}

// storedRemote returns the remote that a file came from, or was pushed to. A partial file is held to the rule
// of its reads. A full replica is not, so that a nightly push does not depend on the user's cache.
func storedRemote(ctx context.Context, e *cli.Env, db *stardust.DB, file string) (remote open.Remote, _ error) {
	origin, errOrigin := bucketdb.Origin(ctx, db)
	keep, errKeep := bucketdb.Kept(ctx, db)
	err := cmp.Or(errOrigin, errKeep)
	switch {
	case err != nil:
	case origin == "":
		remote, err = solePushTarget(db, file)
	default:
		remote, err = open.FindRemote(origin)
	}
	if err != nil {
		return remote, err
	}
	if keep != bucketdb.KeepAll {
		return remote, e.CheckStoredURL(remote.Text)
	}
	e.NoteStoredURL(remote.Text)
	return remote, nil
}

// maxRecordedName is the length in bytes up to which bucketdb.Pushes returns a name as it was recorded.
const maxRecordedName = 400

// solePushTarget returns the remote that a file was pushed to, if there is just one.
func solePushTarget(db *stardust.DB, file string) (open.Remote, error) {
	remotes, err := bucketdb.Pushes(db)
	switch {
	case err != nil:
		return open.Remote{}, err
	case len(remotes) == 0, len(remotes) == 1 && (len(remotes[0]) > maxRecordedName || !strings.ContainsAny(remotes[0], `/\`)):
		return open.Remote{}, ui.Usagef("%s has no recorded origin; name a remote, such as s3://bucket/path", ui.Quote(file))
	case len(remotes) > 1:
		return open.Remote{}, ui.Usagef("%s was pushed to several places; name one of %q", ui.Quote(file), remotes)
	}
	return open.FindRemote(remotes[0])
}

// pushCommand holds the flags and state of the push command.
type pushCommand struct {
	env  *cli.Env
	at   int64 // zero means the latest
	json bool
	// toOrigin says that nobody named the remote, so the remote must have the database already.
	toOrigin bool
	// remoteName is the name under which the file records the remote.
	remoteName string
	// record records the remote in the file, once.
	record func()
}

// runPush runs a push. The remote is recorded as soon as it has anything, since a push may be killed.
func (p *pushCommand) runPush(to open.Remote, push func(progress func(bucketdb.Progress)) (*bucketdb.Report, error)) error {
	return runReplication(p.env, "push", "Pushed", to, p.json, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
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

// open calls fn with the file and the remote that the arguments name.
func (p *pushCommand) open(ctx context.Context, args []string, fn func(*stardust.DB, open.Remote) error) error {
	p.toOrigin = len(args) < 2
	p.env.Keys.AllowPlain(args[0])
	return p.env.ReadBeside(ctx, args[0], func(db *stardust.DB) error {
		to, err := chooseRemote(ctx, p.env, db, args)
		if err != nil {
			return err
		}
		if to.File != "" && p.env.Keys.Encrypt {
			return ui.Usagef("--encrypt is for a bucket; %s makes an encrypted file", ui.Command("clone", args[0], to.Text, "--encrypt"))
		}
		p.remoteName, _ = to.Absolute() // RecordPush tells of a failure
		p.record = sync.OnceFunc(func() { p.env.RecordPush(db, to) })
		return fn(db, to)
	})
}

// pushOnce pushes the file's commits, up to a revision.
func (p *pushCommand) pushOnce(ctx context.Context, args []string, at *cli.RevisionFlag) error {
	return p.open(ctx, args, func(db *stardust.DB, to open.Remote) (err error) {
		p.at, err = at.Resolve(db)
		if err != nil {
			return err
		}
		if to.File != "" {
			return p.pushToFile(ctx, args[0], db, to)
		}
		return p.withTargetStore(ctx, db, to, func(store objectstore.Store) error {
			return p.runPush(to, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
				return bucketdb.Push(ctx, db, store, &bucketdb.PushOptions{At: p.at, Place: p.remoteName, Plain: p.env.Keys.Plain, Progress: progress, Now: p.env.Now, Problem: p.env.Problem})
			})
		})
	})
}

// withTargetStore calls fn with the store that a push writes to.
func (p *pushCommand) withTargetStore(ctx context.Context, db *stardust.DB, to open.Remote, fn func(objectstore.Store) error) error {
	if err := p.env.CheckBucketDisk(to.Text); err != nil {
		return err
	}
	return to.InStore(ctx, &p.env.Opener, !p.env.NoCreate, func(store objectstore.Store) error {
		p.env.RememberBucket(to.Text)
		if p.toOrigin && !p.env.NoCreate && errors.Is(bucketurl.CheckDatabase(ctx, store), bucketdb.ErrNoDatabase) {
			return errors.New("the file came from here or was pushed here, but the database is gone; name the URL to start a new one")
		}
		if err := checkNewBucket(ctx, p.env, to, store, (*core.DB)(db).Encrypted(), "add --encrypt, or --plain"); err != nil {
			return err
		}
		store, err := p.env.UnlockNew(ctx, store, db)
		if err == nil {
			store, err = p.env.GuardPush(ctx, to, store, db, p.env.Keys.Plain)
		}
		if err != nil {
			return err
		}
		return fn(store)
	})
}

// checkNewBucket refuses to create a database in a store if --no-create forbids that, or if a given key would go
// unused. decided says that the encryption is settled without that key. advice goes into the error about the key.
func checkNewBucket(ctx context.Context, e *cli.Env, to open.Remote, store objectstore.Store, decided bool, advice string) error {
	unusedKey := e.Keys.Given() && !decided
	if !e.NoCreate && !unusedKey || !errors.Is(bucketurl.CheckDatabase(ctx, store), bucketdb.ErrNoDatabase) {
		return nil
	}
	name := open.Redacted(to.Text)
	if err := e.MayCreate(name); err != nil || decided {
		return err
	}
	return e.RefusePlain(name, advice)
}

// pushToFile pushes to another database file. It creates a missing file as a clone.
func (p *pushCommand) pushToFile(ctx context.Context, file string, db *stardust.DB, to open.Remote) error {
	if _, err := os.Stat(to.File); cli.IsMissing(err) {
		if err := cmp.Or(p.env.MayCreate(to.Text), p.env.CheckDirectory(to.File, ui.Command("clone", file, to.File))); err != nil {
			return err
		}
		p.env.Remember(to.File)
		if err := p.env.RefuseUnencrypted(ui.Quote(file)); err != nil && !(*core.DB)(db).Encrypted() {
			return err
		}
		return p.runPush(to, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
			origin, err := open.Remote{Text: file, File: file}.Absolute()
			if err != nil {
				return new(bucketdb.Report), err
			}
			return bucketdb.CloneFile(ctx, db, to.File, &bucketdb.PullOptions{At: p.at, Plain: p.env.Keys.Plain, URL: origin, Progress: progress})
		})
	}
	return to.InFile(ctx, &p.env.Opener, db, true, func(other *stardust.DB) error {
		return p.runPush(to, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
			return bucketdb.Copy(ctx, db, other, &bucketdb.PullOptions{At: p.at, Plain: p.env.Keys.Plain, Progress: progress})
		})
	})
}

// follow pushes until it is told to stop, which is not a failure, and then once more.
func (p *pushCommand) follow(ctx context.Context, args []string, pace *followFlags) error {
	if err := pace.check(); err != nil {
		return err
	}
	ctx, restore := cli.StopOnSignal(ctx, syscall.SIGQUIT) // some container images stop their programs with SIGQUIT
	defer restore()
	// A stop that comes early must leave time to open both sides for the last push.
	opening, cancel := clock.Linger(ctx, pace.stopTimeout)
	defer cancel()
	if p.env.ErrTerminal && !p.env.Keys.Given() {
		opening = ctx // Ctrl-C must end a prompt for a passphrase
	}
	return p.open(opening, args, func(db *stardust.DB, to open.Remote) error {
		if to.File != "" {
			return ui.Usagef("--follow pushes to a bucket; %s is a file", ui.Quote(to.Text))
		}
		err := p.withTargetStore(opening, db, to, func(store objectstore.Store) error {
			p.record()
			options, end, err := pace.monitorLag(opening, p.env, to, p.env.Notice)
			if err != nil {
				return err
			}
			defer end()
			options.Place, options.Plain = p.remoteName, p.env.Keys.Plain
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
func (p *pushCommand) report(to open.Remote, s bucketdb.Status) {
	if s.Report != nil {
		noticeCreated(p.env, to, s.Report)
	}
	switch {
	case s.Report == nil, s.Err != nil:
	case p.json:
		_ = p.env.PrintJSON(newReplicationOutcome(s.Report)) // a broken pipe also fails the next write
	case s.Report.Batches > 0:
		p.env.Println(replicationSummary("push", "Pushed", p.env.Name(open.Redacted(to.Text)), s.Report))
	}
	_ = p.env.Out.Flush() // a pipe's reader is waiting for this line
}
