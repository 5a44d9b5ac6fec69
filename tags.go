package stardust

import (
	"context"
	"encoding/json"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/tree"
)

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
	err := db.view(context.Background(), catalog.Live, false, func(v *catalog.View) error {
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
	err := db.view(context.Background(), catalog.Live, false, func(v *catalog.View) (err error) {
		tag, err = tree.FindTag(v, name)
		return err
	})
	return tag.Revision, withOp("tags", err)
}

// RevisionAt returns the last revision that was committed at or before when, according
// to the writers' clocks. It returns StatusNotFound when there is none, and with
// CodeForgotten when it was forgotten; the result is then one of the forgotten revisions
// between the same two kept ones.
func (db *DB) RevisionAt(when time.Time) (int64, error) {
	var revision int64
	err := db.view(context.Background(), catalog.Live, true, func(v *catalog.View) error {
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
	err = db.view(context.Background(), catalog.Live, false, func(v *catalog.View) error {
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
		return invalid("message: has %d bytes; it can have %d of valid UTF-8", len(text), MaxMessageLength)
	}
	return nil
}
