package stardust

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Snapshot reads the tree as it was at one revision, whatever is written later. Since
// history keeps every version, a snapshot holds no resources: there is nothing to
// close, and it lasts as long as the database is open. When [DB.Forget] forgets its
// revision, its reads fail from then on with StatusNotFound and CodeForgotten;
// [Snapshot.Pin] prevents that. It may be used concurrently.
type Snapshot struct {
	db       *DB
	revision int64
}

// Snapshot returns a view of the latest committed state.
//
// It returns StatusClosed when the database is closed, and
// StatusEvaluationFailed when stored metadata is damaged.
func (db *DB) Snapshot() (*Snapshot, error) {
	if err := db.beforeRead(context.Background(), catalog.Live); err != nil {
		return nil, withOp("snapshot", err)
	}
	last, err := db.lastRevision(context.Background())
	if err != nil {
		return nil, withOp("snapshot", err)
	}
	return &Snapshot{db, last}, nil
}

func (db *DB) lastRevision(ctx context.Context) (last int64, err error) {
	if err := db.enter(); err != nil {
		return 0, err
	}
	defer db.calls.Done()
	err = db.engine().Catalog.Look(ctx, catalog.Live, func(l *catalog.Lookup) (err error) {
		last, err = l.LastRevision()
		return err
	})
	return last, err
}

// AsOf returns a view of the tree as the transaction with this id left it. Revision 0
// is the empty tree. An id that belongs to a node, rather than a transaction, shows the
// state before that node's commit.
//
// It returns StatusInvalidArgument when the revision is negative,
// StatusNotFound when it is later than the last commit, and with CodeForgotten when
// it was forgotten, and StatusClosed.
func (db *DB) AsOf(revision int64) (*Snapshot, error) {
	return db.snapshotFor("as_of", revision, func(v *catalog.View) (int64, error) { return revision, v.Readable(revision) })
}

// KeptFrom returns a view of the first revision, from the given one on, that was not
// forgotten. Use it to read a node version that may have begun in a forgotten revision.
//
// Its errors are those of AsOf, except CodeForgotten.
func (db *DB) KeptFrom(revision int64) (*Snapshot, error) {
	return db.snapshotFor("kept_from", revision, func(v *catalog.View) (int64, error) { return v.KeptFrom(revision) })
}

// KeptBefore returns a view of the last revision before the given one that was
// not forgotten: the tree that a transaction changed, as far as it is known.
// Revision 0, the empty tree, is before all others.
//
// Its errors are those of AsOf, except CodeForgotten.
func (db *DB) KeptBefore(revision int64) (*Snapshot, error) {
	return db.snapshotFor("kept_before", revision, func(v *catalog.View) (int64, error) { return v.KeptBefore(revision) })
}

// snapshotFor returns the snapshot that find chooses for a revision, which must be one
// of this database's.
func (db *DB) snapshotFor(op string, revision int64, find func(*catalog.View) (int64, error)) (*Snapshot, error) {
	if revision < 0 {
		return nil, withOp(op, invalid("revision: %d is negative", revision))
	}
	s := &Snapshot{db: db}
	err := db.viewReaching(revision, func(v *catalog.View) error {
		err := checkCommitted(v, revision)
		if err == nil {
			s.revision, err = find(v)
		}
		return err
	})
	if err != nil {
		return nil, withOp(op, err)
	}
	return s, nil
}

// checkCommitted refuses a revision that does not exist yet.
func checkCommitted(v *catalog.View, revision int64) error {
	last, err := v.LastRevision()
	if err == nil && (revision < 0 || revision > last) {
		err = notFound("revision %d: the last commit is %d", revision, last)
	}
	return err
}

// Revision returns the revision that the snapshot shows.
func (s *Snapshot) Revision() int64 {
	if s == nil {
		return 0
	}
	return s.revision
}

// Tree returns read access to files, directories and payloads at the snapshot's
// revision. Its writes return StatusUnavailable.
func (s *Snapshot) Tree() Tree {
	if s == nil {
		return Tree{}
	}
	return Tree{db: s.db, at: s.revision}
}

// Objects is Tree with documents.
func (s *Snapshot) Objects() Objects { return Objects{s.Tree()} }

// MaxTagLength and MaxMessageLength are the maximum lengths, in bytes, of a tag name
// and a message.
const (
	MaxTagLength     = tree.MaxTagLength
	MaxMessageLength = 64 << 10
)

// Tag is a name of a revision.
type Tag struct {
	Name     string    `json:"name"`
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time"` // when the tag was set
}

// SetTag tags a revision, moving the tag if another revision has it. This is a commit
// of its own; history records earlier tag positions.
//
// It returns StatusInvalidArgument when the name is empty, longer than
// MaxTagLength, holds white space or control characters, begins with "-", or is a
// number or "latest"; StatusNotFound when the revision is negative, later than
// the last commit or forgotten; StatusConflict when the database holds writes.
func (db *DB) SetTag(ctx context.Context, name string, revision int64) error {
	const op = "set_tag"
	if err := tree.CheckTag(name); err != nil {
		return withOp(op, err)
	}
	if err := db.writable(); err != nil {
		return withOp(op, err)
	}
	value, err := json.Marshal(tree.Tag{Revision: revision, Time: db.options.Now().UTC()})
	if err != nil {
		return withOp(op, err)
	}
	_, err = db.commit(ctx, commit.Write{Plan: func(p *commit.Plan) error {
		err := checkCommitted(&p.Tx().View, revision)
		if err == nil {
			err = p.Tx().Readable(revision)
		}
		if err == nil {
			p.Annotate(tree.TagPrefix+name, value)
		}
		return err
	}})
	return withOp(op, err)
}

// RemoveTag removes a name. It returns StatusNotFound when there is no such
// tag, and StatusConflict when the database holds writes.
func (db *DB) RemoveTag(ctx context.Context, name string) error {
	const op = "remove_tag"
	if err := db.writable(); err != nil {
		return withOp(op, err)
	}
	_, err := db.commit(ctx, commit.Write{Plan: func(p *commit.Plan) error {
		_, err := tree.FindTag(&p.Tx().View, name)
		if err == nil {
			p.Annotate(tree.TagPrefix+name, nil)
		}
		return err
	}})
	return withOp(op, err)
}

// Tags returns all tags, in the order of their names.
func (db *DB) Tags() ([]Tag, error) {
	var tags []Tag
	err := db.viewLatest(context.Background(), false, func(v *catalog.View) error {
		return tree.Tags(v, func(t tree.Tag) bool {
			tags = append(tags, Tag(t))
			return true
		})
	})
	return tags, withOp("tags", err)
}

// TagRevision returns the revision that a tag points to. It returns StatusNotFound when
// there is no such tag.
func (db *DB) TagRevision(name string) (int64, error) {
	var tag tree.Tag
	err := db.viewLatest(context.Background(), false, func(v *catalog.View) (err error) {
		tag, err = tree.FindTag(v, name)
		return err
	})
	return tag.Revision, withOp("tags", err)
}

// RevisionAt returns the revision with the latest time that is not after when, according
// to the writers' clocks; of several with that time, the last. It returns StatusNotFound when there is none, and with
// CodeForgotten when it was forgotten; the result is then one of the forgotten revisions
// between the same two kept ones.
func (db *DB) RevisionAt(when time.Time) (int64, error) {
	var revision int64
	err := db.viewLatest(context.Background(), true, func(v *catalog.View) error {
		at, found, err := v.RevisionAt(when)
		revision = at
		if err == nil && !found {
			err = notFound("nothing was committed by %v", when.Format(time.RFC3339))
		}
		return err
	})
	return revision, withOp("revision_at", err)
}

// RevisionTime returns when a revision was committed, by the clock of whoever wrote it,
// without reading its facts. It returns StatusNotFound when the log has no such
// transaction.
func (db *DB) RevisionTime(revision int64) (at time.Time, err error) {
	err = db.viewReaching(revision, func(v *catalog.View) error {
		when, found, err := v.Time(revision)
		if found {
			at = when
		} else if err == nil {
			err = notFound("revision %d: the log has no such transaction", revision)
		}
		return err
	})
	return at, withOp("revision_time", err)
}

// Message returns the commit's message, such as ImportOptions.Message; empty if
// it has none.
func (t *Transaction) Message() string {
	for i := range t.Facts {
		f := &t.Facts[i]
		if d, ok := f.Value.(*Document); ok && f.Entity == catalog.Root && f.Attribute == tree.AttributeMessage {
			text, err := d.JSON()
			var message string
			if err == nil && json.Unmarshal(text, &message) == nil {
				return message
			}
		}
	}
	return ""
}

// TagNames returns the names of the tags that the commit set or removed.
func (t *Transaction) TagNames() []string {
	var names []string
	for i := range t.Facts {
		if name, ok := strings.CutPrefix(t.Facts[i].Attribute, tree.TagPrefix); ok && t.Facts[i].Entity == catalog.Root {
			names = append(names, name)
		}
	}
	return names
}

func checkMessage(text string) error {
	if len(text) > MaxMessageLength || !utf8.ValidString(text) {
		return invalid("message: has %d bytes; it must be at most %d bytes of valid UTF-8", len(text), MaxMessageLength)
	}
	return nil
}

// Pin keeps the snapshot's revision from being forgotten, by this process or any other, until
// unpin is called or the database is closed. It works on a read-only database. A purge overrides
// it, as does [ForgetOptions.Revision]. Listings, walks, exports and backups pin by themselves.
//
// It waits for a forget that is under way, and returns StatusNotFound with CodeForgotten if the
// revision is gone; StatusUnavailable with CodeInUse if that forget takes more than 30 seconds to commit;
// StatusCanceled; and StatusClosed. Calling unpin again does nothing.
func (s *Snapshot) Pin(ctx context.Context) (unpin func(), err error) {
	db := s.Tree().db
	err = db.run(ctx, "pin", func(ctx context.Context) (err error) {
		unpin, err = db.engine().PinSurely(ctx, s.revision)
		return err
	})
	return unpin, err
}

// Pin returns the same operations at one revision, which is the latest unless the tree is a snapshot's. No
// forget takes that revision until unpin is called. unpin is not nil, even after an error. The errors are those of [Snapshot.Pin].
func (v Tree) Pin() (_ Tree, unpin func(), _ error) {
	for forgotten := int64(-1); ; {
		pinned, err := v.pin()
		if err == nil {
			err = v.db.enter()
		}
		if err != nil {
			return v, func() {}, asError(err)
		}
		unpin, err = v.db.engine().PinSurely(v.context(), pinned.at)
		v.db.calls.Done()
		if err == nil {
			return pinned, unpin, nil
		}
		if !errors.As(err, new(*catalog.ForgottenError)) || pinned.at == forgotten {
			return v, func() {}, asError(err)
		}
		forgotten = pinned.at // the latest revision is another by now
	}
}

// PinHistory is [Snapshot.Pin] for all revisions, also those that are yet to come.
func (db *DB) PinHistory(ctx context.Context) (unpin func(), err error) {
	err = db.run(ctx, "pin", func(ctx context.Context) (err error) {
		unpin, err = db.engine().PinHistory(ctx)
		return err
	})
	return unpin, err
}

// ReadHistory calls read, which looks at several revisions, so that no forget comes between its looks. It
// holds up no forget at first. If one has come between, it calls read again, under [DB.PinHistory].
func (db *DB) ReadHistory(ctx context.Context, read func() error) error {
	before, _ := db.forgetMark(ctx) // read meets the same error
	err := read()
	after, _ := db.forgetMark(ctx)
	if after == before || ctx.Err() != nil {
		return err
	}
	unpin, err := db.PinHistory(ctx)
	if err != nil {
		return err
	}
	defer unpin()
	for { // only a purge overrides the pin
		before, _ := db.LastPurge()
		err := read()
		after, _ := db.LastPurge()
		if after == before {
			return err
		}
	}
}

func (db *DB) forgetMark(ctx context.Context) (mark catalog.ForgetGeneration, err error) {
	err = db.view(ctx, catalog.Live, true, func(v *catalog.View) (err error) {
		mark, err = v.ForgetGeneration()
		return err
	})
	return mark, err
}

// Need is a revision that something outside the database refers to, such as a share link.
type Need struct {
	Revision int64
	// Until is when the need ends at the latest.
	Until time.Time
}

// needsPoll is how often KeepNeeded asks.
const needsPoll = time.Second

// KeepNeeded keeps the revisions that needs returns from being forgotten, and reports reason for
// them, until stop is called or the database is closed. It calls needs at once, then once a second
// and before each forget, one call at a time. needs must not write to the database.
//
// The last answer is stored in the file under the reason, without a commit, so it holds for later
// processes too. A database that is read-only keeps the revisions only until stop.
// Failures to store are logged to the database's logger. It returns StatusClosed after Close.
func (db *DB) KeepNeeded(reason string, needs func() []Need) (stop func(), err error) {
	ctx, cancel := context.WithCancel(context.Background())
	ctx, end, err := db.task(ctx)
	if err != nil {
		cancel()
		return nil, withOp("keep_needed", err)
	}
	remove := db.engine().AddNeeds(reason, func() (list []engine.Need) {
		for _, need := range needs() {
			list = append(list, engine.Need(need))
		}
		return list
	})
	update := func() {
		last, stop := db.Outlast(ctx)
		defer stop()
		err := db.engine().UpdateNeeds(last)
		if err != nil {
			db.options.Logger.Warn("cannot store which revisions are needed", "reason", reason, "error", err)
		}
	}
	update()
	var work sync.WaitGroup
	work.Go(func() {
		for clock.Sleep(ctx, needsPoll) == nil {
			update()
		}
		update()
		remove()
		_ = end(nil) // which it returns
	})
	return func() {
		cancel()
		work.Wait()
	}, nil
}
