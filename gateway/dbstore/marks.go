package dbstore

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// versionMark is a flag on one current or past version of a node. It is not part of the tree: setting it changes
// nothing that any revision shows, a copy of the node does not inherit it, and it is forgotten with its version.
// The S3 endpoint uses it to flag the versions that its clients have deleted.
type versionMark struct {
	// Entity and Revision identify the version. They are the fields of the version's [stardust.Record].
	Entity, Revision int64
	// Key distinguishes several marks on one version. Only a hash of the key is stored.
	Key string
}

// annotationName returns the name of the root directory's attribute that stores m.
func (m versionMark) annotationName() string {
	version := catalog.VersionID{Entity: m.Entity, Revision: m.Revision}
	return version.AnnotationName(fmt.Sprintf("%.8x", sha256.Sum256([]byte(m.Key))))
}

// markVersions sets the given marks in one commit. message, if not empty, is the commit's message. It skips
// versions that do not exist, and makes no commit if none exists. It returns StatusInvalidArgument for a message
// that is too long or not UTF-8, and the errors of a commit.
func markVersions(ctx context.Context, db *stardust.DB, marks []versionMark, message string) error {
	const op = "mark_versions"
	if err := core.CheckMessage(message); err != nil {
		return core.WithOp(op, err)
	}
	if err := (*core.DB)(db).CheckWritable(); err != nil {
		return core.WithOp(op, err)
	}
	_, err := (*core.DB)(db).Commit(ctx, commit.Write{FreesSpace: true, Plan: func(p *commit.Plan) error {
		marked := make(map[versionMark]bool)
		for _, mark := range marks {
			n, found, err := p.Tx().At(mark.Revision).Node(mark.Entity)
			if err != nil {
				return err
			}
			if found && n.Revision == mark.Revision && !marked[mark] {
				p.Annotate(mark.annotationName(), []byte("true"))
				marked[mark] = true
			}
		}
		if len(marked) == 0 || message == "" {
			return nil
		}
		text, err := json.Marshal(message)
		p.Annotate(tree.AttributeMessage, text)
		return err
	}})
	return core.WithOp(op, err)
}

// markedAt returns the last revision, up to the tree's revision, that set the given [versionMark]. It returns zero
// if none did.
func markedAt(v stardust.Tree, mark versionMark) (revision int64, err error) {
	err = core.Tree(v).ReadSingleQuery(func(view *catalog.View) error {
		annotation, err := view.Annotation(mark.annotationName())
		revision = annotation.Revision
		return err
	})
	return revision, core.WithOp("marked_at", err)
}

// markedVersions returns each [versionMark] that the commit set. The Key fields are empty, since only their hashes
// are stored.
func markedVersions(t *stardust.Commit) (marks []versionMark) {
	for _, f := range t.Facts {
		version, isMark := catalog.VersionOfAnnotation(f.Attribute)
		if isMark && f.Entity == catalog.Root {
			marks = append(marks, versionMark{Entity: version.Entity, Revision: version.Revision})
		}
	}
	return marks
}
