package stardust

import (
	"context"
	"encoding/json"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/stardustdb/stardust/internal/db/commit"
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
			p.Note(tree.TagPrefix+name, value)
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
			p.Note(tree.TagPrefix+name, nil)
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
