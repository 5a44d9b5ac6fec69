package stardust

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// VersionMark is a mark on one version of a node, present or past. It is no part of the tree:
// setting it changes nothing that any revision shows, no copy carries it, and it is forgotten
// with its version. The S3 endpoint marks the versions that its clients have deleted.
type VersionMark struct {
	// Entity and Revision are those of the version's record.
	Entity, Revision int64
	// Key tells the marks of one version apart. Only a hash of it is stored.
	Key string
}

func (m VersionMark) noteName() string {
	version := catalog.VersionID{Entity: m.Entity, Revision: m.Revision}
	return version.NoteName(fmt.Sprintf("%.8x", sha256.Sum256([]byte(m.Key))))
}

// MarkVersions sets marks in one commit, which has a message unless that is empty. It passes over
// versions that do not exist, and makes no commit if that is all of them. It returns
// StatusInvalidArgument for a message that is too long or not UTF-8, and the errors of a commit.
func (db *DB) MarkVersions(ctx context.Context, marks []VersionMark, message string) error {
	const op = "mark_versions"
	if err := checkMessage(message); err != nil {
		return withOp(op, err)
	}
	if err := db.writable(); err != nil {
		return withOp(op, err)
	}
	_, err := db.commit(ctx, commit.Write{Frees: true, Plan: func(p *commit.Plan) error {
		marked := make(map[VersionMark]bool)
		for _, mark := range marks {
			n, found, err := p.Tx().At(mark.Revision).Node(mark.Entity)
			if err != nil {
				return err
			}
			if found && n.Revision == mark.Revision && !marked[mark] {
				p.Note(mark.noteName(), []byte("true"))
				marked[mark] = true
			}
		}
		if len(marked) == 0 || message == "" {
			return nil
		}
		text, err := json.Marshal(message)
		p.Note(tree.AttributeMessage, text)
		return err
	}})
	return withOp(op, err)
}

// MarkedAt returns the revision that last set a mark, up to the tree's own, or zero if none has.
func (v Tree) MarkedAt(mark VersionMark) (revision int64, err error) {
	err = v.readOne(func(view *catalog.View) error {
		note, err := view.Note(mark.noteName())
		revision = note.Revision
		return err
	})
	return revision, withOp("marked_at", err)
}

// MarkedVersions returns the marks that the commit set, without their keys.
func (t *Transaction) MarkedVersions() (marks []VersionMark) {
	for _, f := range t.Facts {
		version, isMark := catalog.VersionOfNote(f.Attribute)
		if isMark && f.Entity == catalog.Root {
			marks = append(marks, VersionMark{Entity: version.Entity, Revision: version.Revision})
		}
	}
	return marks
}
