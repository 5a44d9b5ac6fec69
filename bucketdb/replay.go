package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/history/replay"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/objectstore"
)

// ReplayOptions are the options of [Replay]. A nil pointer means the zero value.
type ReplayOptions struct {
	// PullOptions apply to the pull, except for At and Encryption.
	PullOptions
	// Database has the options with which the file is opened, such as its keys.
	Database *stardust.Options
}

// ReplayReport says what a [Replay] did.
type ReplayReport struct {
	// Report is that of the pull.
	Report
	// Replayed is nil if the two had not diverged.
	Replayed *replay.Report
	// Original is the path at which the file is kept as it was, or empty.
	Original string
	// Superseded reports that the new file was found to have all of the original that nobody has forgotten.
	// Only then may that be deleted.
	Superseded bool
	// StillRead reports that read-only handles, of any process, have the original open. They see no
	// later commit until they are opened again.
	StillRead bool
}

// Replay is [Pull] for the file at a path, which nobody may be writing. If it has diverged from
// the database in the store, it is replaced by a new replica that has the file's own commits
// after the store's, as [replay.Commits] makes them; a [Push] then sends those. The new file has the same
// keys, owner, settings and payloads without a name. The old one stays, with ".diverged" added to its name.
//
// The last revision that both had is the base, which a file's forgets keep. If it is lost all the
// same, Replay changes nothing, and returns StatusNotFound with [stardust.CodeForgotten].
//
// It needs room for both. After an error or a kill, the path leads to the old file or to the
// complete new one, and the same call begins anew. It returns the errors of Pull, other than
// ErrDiverged, and of stardust.Open. The report is never nil.
func Replay(ctx context.Context, path string, store objectstore.Store, options *ReplayOptions) (*ReplayReport, error) {
	return runReplay(ctx, path, storeSource{store}, options)
}

// ReplayFile is [Replay] onto the commits of another file, which may be open read-only.
func ReplayFile(ctx context.Context, path string, from *stardust.DB, options *ReplayOptions) (*ReplayReport, error) {
	return runReplay(ctx, path, fileSource{from}, options)
}

// replaySource is the database whose commits come first.
type replaySource interface {
	pull(ctx context.Context, db *stardust.DB, options *PullOptions) (*Report, error)
	// clone makes a replica at a path. like has the keys.
	clone(ctx context.Context, like *stardust.DB, path string, options *PullOptions) (*Report, error)
	// fetch lets a file read the content that it lacks. The result may be nil.
	fetch(ctx context.Context, db *stardust.DB) (*Fetcher, error)
}

type storeSource struct{ store objectstore.Store }

func (s storeSource) pull(ctx context.Context, db *stardust.DB, options *PullOptions) (*Report, error) {
	return Pull(ctx, db, s.store, options)
}

func (s storeSource) clone(ctx context.Context, like *stardust.DB, path string, options *PullOptions) (*Report, error) {
	store, err := withKeysOf(ctx, s.store, like, true)
	if err != nil {
		return new(Report), err
	}
	return Clone(ctx, store, path, options)
}

func (s storeSource) fetch(ctx context.Context, db *stardust.DB) (*Fetcher, error) {
	return Fetch(ctx, db, func(context.Context) (objectstore.Store, error) { return s.store, nil }, nil)
}

type fileSource struct{ db *stardust.DB }

func (s fileSource) pull(ctx context.Context, db *stardust.DB, options *PullOptions) (*Report, error) {
	return Copy(ctx, s.db, db, options)
}

func (s fileSource) clone(ctx context.Context, _ *stardust.DB, path string, options *PullOptions) (*Report, error) {
	return CloneFile(ctx, s.db, path, options)
}

func (fileSource) fetch(context.Context, *stardust.DB) (*Fetcher, error) { return nil, nil }

// replaying is one Replay under way.
type replaying struct {
	source   replaySource
	path     string // of the file, without links
	work     string // a directory beside it, for the new one
	pull     PullOptions
	database stardust.Options
	report   *ReplayReport
}

func runReplay(ctx context.Context, path string, source replaySource, options *ReplayOptions) (*ReplayReport, error) {
	r := &replaying{source: source, path: path, report: new(ReplayReport)}
	if options != nil {
		if r.pull = options.PullOptions; options.Database != nil {
			r.database = *unmaintained(*options.Database)
		}
	}
	if resolved, err := system.Resolve(path); err == nil { // or else opening says what is wrong
		r.path = resolved
	}
	r.work, r.pull.At = r.path+".replaying", 0
	r.database.MustExist, r.database.ReadOnly, r.database.Guest, r.database.Shared = true, false, false, false
	r.database.Plugins.Objects = &stardust.ObjectsPlugin{}
	return r.report, r.run(ctx)
}

func (r *replaying) run(ctx context.Context) error {
	old, err := stardust.Open(r.path, &r.database)
	if err != nil {
		return err
	}
	pulled, err := r.source.pull(ctx, old, &r.pull)
	diverged, ok := errors.AsType[*DivergedError](err)
	if r.report.Report = *pulled; !ok {
		return errors.Join(err, old.Close())
	}
	// Rule 14: from an earlier base, commits that the other side has had would be repeated, and undo
	// what it did since. Package replay refuses a base that it cannot read, and looks after purges.
	if diverged.inexact {
		return errors.Join(noBase(fmt.Sprintf("the two sides have forgotten which revision after %d was the last that both had", diverged.Revision)), old.Close())
	}
	keys := old.Sealing()
	at, err := old.Replica().Position(ctx)
	if err == nil {
		err = r.build(ctx, old, diverged.Revision, diverged.payloads())
	}
	if err = errors.Join(err, old.Close()); err == nil {
		err = r.replace(ctx, keys, at)
	}
	r.report.Superseded = r.report.Superseded && err == nil
	return errors.Join(err, r.clear())
}

// noBase returns the error of a replay that cannot tell the file's own changes.
func noBase(why string) error {
	return &stardust.Error{
		Status: stardust.StatusNotFound, Code: stardust.CodeForgotten, Op: "replay",
		Message: why + "; nothing was changed. Make a new clone, and bring this file's changes there with export and import; or push this file to another place",
	}
}

func (r *replaying) newPath() string { return filepath.Join(r.work, "replica") }

// clear removes the directory of the new file, and what an attempt left there.
func (r *replaying) clear() error {
	entries, err := os.ReadDir(r.work)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		if ours, _ := filepath.Match("*replica*", entry.Name()); ours { // the pattern is valid
			err = errors.Join(err, os.RemoveAll(filepath.Join(r.work, entry.Name())))
		}
	}
	return errors.Join(err, os.Remove(r.work))
}

// build makes the new file.
func (r *replaying) build(ctx context.Context, old *stardust.DB, common int64, own []stardust.Digest) (err error) {
	if r.pull.Keep == 0 {
		if r.pull.Keep, err = Kept(ctx, old); err != nil {
			return err
		}
	}
	if r.pull.URL == "" {
		if r.pull.URL, err = Origin(ctx, old); err != nil {
			return err
		}
	}
	info, err := old.Info()
	if err != nil {
		return err
	}
	r.pull.Encryption = &stardust.Encryption{Like: old}
	r.database.Encryption, r.database.Compression = r.pull.Encryption, info.Compression
	r.database.FastCommits = info.FastCommits
	content, err := r.source.fetch(ctx, old)
	if err != nil {
		return err
	}
	defer content.Close()
	db, err := r.replicate(ctx, old, common)
	if err != nil {
		return err
	}
	err = r.carry(ctx, old, db, common, own)
	if refusal, ok := errors.AsType[*stardust.Error](err); ok && refusal.Op == "replay" {
		err = noBase(refusal.Message)
	}
	if err == nil {
		err = inherit(ctx, old.Replica(), db.Replica())
	}
	if err == nil {
		err = inheritBookmarks(old.Replica(), db.Replica(), common)
		wipe(ctx, db) // it was made from both sides, so it has the bytes that either has purged
	}
	return errors.Join(err, db.Close())
}

// carry gives the new file the old one's own commits and payloads, and compares the two.
func (r *replaying) carry(ctx context.Context, old, db *stardust.DB, common int64, own []stardust.Digest) error {
	unnamed, needed, err := splitOwn(ctx, old, own)
	if err != nil {
		return err
	}
	r.report.Replayed, err = replay.CommitsWith(ctx, old, db, common, unnamed)
	if err == nil && !slices.ContainsFunc(r.report.Replayed.Conflicts, replay.Conflict.LeftOut) {
		r.report.Superseded, err = hasPayloads(ctx, old, db, needed)
	}
	return err
}

// replicate returns a new replica of the source. What both have is copied from the old file if
// that works, which saves downloading it.
func (r *replaying) replicate(ctx context.Context, old *stardust.DB, common int64) (*stardust.DB, error) {
	fresh := func() error { return errors.Join(r.clear(), os.Mkdir(r.work, 0o700)) }
	if err := fresh(); err != nil {
		return nil, err
	}
	if kept, err := Kept(ctx, old); err == nil && kept == KeepAll && r.pull.Keep == KeepAll && common > 0 {
		if db, err := r.extend(ctx, old, common); err == nil || ctx.Err() != nil || objectstore.IsTransient(err) {
			return db, err
		}
		if err := fresh(); err != nil {
			return nil, err
		}
	}
	cloned, err := r.source.clone(ctx, old, r.newPath(), &r.pull)
	if r.report.Report = *cloned; err != nil {
		return nil, err
	}
	return stardust.Open(r.newPath(), &r.database)
}

// extend copies the old file up to a revision, and pulls the rest.
func (r *replaying) extend(ctx context.Context, old *stardust.DB, common int64) (*stardust.DB, error) {
	if _, err := CloneFile(ctx, old, r.newPath(), &PullOptions{At: common}); err != nil {
		return nil, err
	}
	db, err := stardust.Open(r.newPath(), &r.database)
	if err != nil {
		return nil, err
	}
	pulled, err := r.source.pull(ctx, db, &r.pull)
	if r.report.Report = *pulled; err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// inherit copies what a file records outside of its history.
func inherit(ctx context.Context, from, to *replica.DB) error {
	places, err := from.Pushes().Pushes()
	if err == nil {
		err = to.Pushes().SetPushes(places)
	}
	if err != nil {
		return err
	}
	removed, err := from.RemovedKeys(ctx)
	if err != nil {
		return err
	}
	return to.RecordRemovedKeys(ctx, removed...)
}

// inheritBookmarks lets the new file keep the last revision that it shares with each other place of
// the old one. The old file itself is no place, though copying from it has left a bookmark.
func inheritBookmarks(from, to *replica.DB, common int64) error {
	bookmarks, err := from.Bookmarks()
	if err != nil {
		return err
	}
	itself := replica.RemoteIDOfFile(from.Path())
	copied := lineage.BookmarkOf(to, itself)
	for _, b := range bookmarks {
		pulled := lineage.BookmarkOf(to, b.Remote)
		if pulled != (replica.Bookmark{}) {
			pulled.Name = b.Name
			b = pulled
		} else if b.State != copied.State {
			// The new file may never have been in that state, so its bookmark must be no proof of it.
			b = replica.Bookmark{Remote: b.Remote, Name: b.Name, Revision: min(b.Revision, common)}
		}
		if err := to.SetBookmark(b); err != nil {
			return err
		}
	}
	return to.Pushes().RemoveRemote("", itself)
}

// swap puts the new file in the place of the old one, and returns where that is now.
func (r *replaying) swap(keys *container.Sealing) (aside string, err error) {
	var with *seal.Credentials
	if keys != nil {
		with = &seal.Credentials{Key: &keys.Key}
	}
	old, err := container.OpenWreck(r.path, with)
	if err != nil {
		return "", fmt.Errorf("the file was left as it is: %w", err)
	}
	defer old.Close()
	replayed, err := container.OpenWreck(r.newPath(), with)
	if err != nil {
		return "", err
	}
	defer replayed.Close()
	aside = r.path + ".diverged"
	for n := 2; old.CheckAside(aside) != nil; n++ {
		aside = fmt.Sprintf("%s.diverged-%d", r.path, n)
	}
	if err := replayed.Supersede(old, aside); err != nil {
		return "", err
	}
	r.report.StillRead = old.HasReaders()
	return aside, nil
}

// replace is swap for an old file that should end at a position.
func (r *replaying) replace(ctx context.Context, keys *container.Sealing, at replica.Position) error {
	aside, err := r.swap(keys)
	if err != nil {
		return err
	}
	r.report.Original, ctx = aside, context.WithoutCancel(ctx)
	// No lock was held between closing the old file and replacing it.
	r.database.ReadOnly, r.database.Compression = true, ""
	old, err := stardust.Open(aside, &r.database)
	if err != nil {
		return err
	}
	now, err := old.Replica().Position(ctx)
	if err == nil && now != at {
		err = fmt.Errorf("another process wrote to the file during the replay; its commits after revision %d are only in %s", at.Transaction, aside)
	}
	return errors.Join(err, old.Close())
}
