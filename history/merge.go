package history

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/readset"
)

// MergeOptions are the options of [Merge] and [MergeInBatch].
type MergeOptions struct {
	// Since names the revision at which the source began, as [Resolve] takes it: usually the tag of [Branch]. It is required.
	Since string
	// At names the revision of the source to merge, such as one that was reviewed. Empty means the latest.
	At string
	// Skip has paths to leave out, with all beneath them. Each is relative, or an absolute path in the source or the
	// target. A rename is left out if either of its paths is. "." leaves out only the source's own attributes.
	Skip []string
	// Message describes the commit in the log.
	Message string
	// DryRun finds the changes or the conflicts, and changes nothing.
	DryRun bool
}

// Merged says what a merge has changed.
type Merged struct {
	Outcome

	// At is the revision of the source that was merged. To merge later work of the same branch, move its tag there.
	At int64
}

// Merge does to the directory target what was done to the directory source between two revisions. It compares whole
// files and single attributes, by the rules in docs/history.md. It makes one commit, or none if the target has all
// changes already. No content is read or stored, and the time grows with the changes, not with the directories.
//
// It returns StatusConflict with [CodeChangedSince] and all conflicts; StatusNotFound if the source or the target is
// missing, and with CodeForgotten if a revision is; StatusInvalidArgument, with CodeTooLarge if the changes exceed one
// transaction; and the errors of [stardust.Tree.Atomically]. A tag at which a replay has changed the source is refused
// with StatusConflict. It is safe for concurrent use.
func Merge(ctx context.Context, db *stardust.DB, source, target string, options MergeOptions) (Merged, error) {
	m, err := newMerge(ctx, db, source, target, &options)
	defer m.unpin()
	if err != nil {
		return Merged{}, err
	}
	ctx = readset.Carry(ctx, &readset.Set{OmitsImplied: true})
	result, err := db.Tree().WithContext(ctx).Atomically(m.addTo)
	if err != nil {
		return Merged{}, unwrapEditError(err)
	}
	if result.Revision != 0 {
		m.editor.runCommitCallbacks(result)
	}
	return Merged{Outcome{result.Revision, differencesOf(m.steps)}, m.at}, nil
}

// MergeInBatch adds the edits of a [Merge] to a batch of db, and has its errors. The target is as the batch sees it.
// After conflicts it has added no edit, and the batch can go on: make the target equal to the source there, or put the
// paths into Skip, and merge again. The result has no Commit.
//
// Without At, the commit conflicts if another writer has changed the source. So the batch can safely remove the source.
// The batch's own edits of the source cannot be merged, and are refused with StatusInvalidArgument.
func MergeInBatch(ctx context.Context, db *stardust.DB, batch *stardust.Batch, source, target string, options MergeOptions) (Merged, error) {
	if options.At == "" {
		if err := readSourceIn(batch, absolutePath(source)); err != nil {
			return Merged{}, err
		}
	}
	m, err := newMerge(ctx, db, source, target, &options)
	defer m.unpin()
	if err == nil {
		err = m.addTo(batch)
	}
	if err != nil {
		return Merged{}, err
	}
	return Merged{Outcome{Changes: differencesOf(m.steps)}, m.at}, nil
}

// readSourceIn makes all of a merge's source a read of the batch. If the batch commits, each later revision that the
// merge may pin has had the same source.
func readSourceIn(batch *stardust.Batch, source string) error {
	if err := checkDirectory(batchTarget{batch}, source, "the source"); err != nil {
		return err
	}
	isEdited, err := batch.RequireUnchangedTree(source)
	if isEdited {
		return invalidArgumentError("the transaction has edited the source %q, and only committed changes can be merged; commit first, or edit the target", source)
	}
	return err
}

// merge is one call of Merge or MergeInBatch.
type merge struct {
	options        *MergeOptions
	source, target string          // absolute
	skip           map[string]bool // paths as in a mergedNode
	base, head     stardust.Tree   // the trees at Since and At
	at             int64
	pins           []func()

	// steps and editor are those of the last call of addTo.
	steps  []*nodeStep
	editor *editor
}

// newMerge checks the arguments, and pins both revisions. The caller calls unpin, also after an error.
func newMerge(ctx context.Context, db *stardust.DB, source, target string, o *MergeOptions) (*merge, error) {
	m := &merge{options: o, source: absolutePath(source), target: absolutePath(target), skip: make(map[string]bool)}
	switch {
	case strings.TrimSpace(o.Since) == "":
		return m, invalidArgumentError("since: give the tag or the revision at which the source began")
	case isWithin(m.target, m.source):
		return m, invalidArgumentError("the target %q is the source, or lies within it", target)
	}
	if err := cmp.Or(m.parseSkippedPaths(), db.Replica().BeforeDecision(ctx)); err != nil {
		return m, err
	}
	base, since, errBase := m.pin(ctx, db, o.Since)
	head, at, errHead := m.pin(ctx, db, cmp.Or(o.At, Latest))
	if err := cmp.Or(errBase, errHead); err != nil {
		return m, err
	}
	if at < since {
		return m, invalidArgumentError("at: revision %d is before since, which is %d", at, since)
	}
	m.base, m.head, m.at = base, head, at
	return m, cmp.Or(checkDirectory(head, source, "the source"), checkDirectory(base, source, fmt.Sprintf("at revision %d, the source", since)))
}

func (m *merge) parseSkippedPaths() error {
	for _, given := range m.options.Skip {
		clean := path.Clean(given)
		switch {
		case given == "", strings.HasPrefix(clean+"/", "../"):
			return invalidArgumentError("skip: %q is no path within the source", given)
		case clean == ".":
			clean = ""
		case path.IsAbs(clean) && isWithin(clean, m.source):
			clean = clean[len(m.source):]
		case path.IsAbs(clean) && isWithin(clean, m.target):
			clean = clean[len(m.target):]
		}
		m.skip[absolutePath(clean)] = true
	}
	return nil
}

// pin returns the tree that a name stands for, with its revision, and keeps that from being forgotten.
func (m *merge) pin(ctx context.Context, db *stardust.DB, name string) (tree stardust.Tree, revision int64, _ error) {
	err := db.ReadHistory(ctx, func() (err error) {
		revision, err = Resolve(db, name, time.Now()) //nolint:forbidigo // "2 days ago" counts from the caller's present
		if err != nil {
			return err
		}
		then, err := db.AsOf(revision)
		if err != nil {
			return err
		}
		pinned, unpin, err := then.Tree().WithContext(ctx).Pin()
		tree, m.pins = pinned, append(m.pins, unpin)
		if err != nil {
			return err
		}
		return checkTagIsUnaltered(db, name, tree, m.source)
	})
	return tree, revision, err
}

func (m *merge) unpin() {
	for _, unpin := range m.pins {
		unpin()
	}
}

// addTo plans the merge on the target that a batch sees, and adds its edits.
func (m *merge) addTo(batch *stardust.Batch) (err error) {
	if err := checkDirectory(batchTarget{batch}, m.target, "the target"); err != nil {
		return err
	}
	m.steps, err = planMerge(m, batch)
	if err != nil {
		return err
	}
	m.editor = newBatchEditor()
	err = m.editor.addSteps(m.steps, false)
	switch {
	case len(m.editor.edits) > stardust.MaxEdits:
		return mergeTooLargeError()
	case err != nil, m.options.DryRun:
		return err
	case m.options.Message != "":
		err = batch.SetMessage(m.options.Message)
	}
	return cmp.Or(err, m.editor.addTo(batch))
}

func mergeTooLargeError() error {
	return &stardust.Error{
		Status: stardust.StatusInvalidArgument, Code: stardust.CodeTooLarge,
		Message: fmt.Sprintf("the merge takes more than %d edits, which is all that fits in one transaction; skip some directories, and merge those afterward", stardust.MaxEdits),
	}
}

// checkDirectory returns an error unless a tree has a directory at a path. what names the path in the error.
func checkDirectory(tree copyTarget, at, what string) error {
	node, err := tree.Resolve(at)
	switch {
	case isAbsent(err):
		return &stardust.Error{Status: stardust.StatusNotFound, Message: fmt.Sprintf("%s %q does not exist", what, absolutePath(at))}
	case err == nil && node.Kind != stardust.KindDirectory:
		return &stardust.Error{Status: stardust.StatusInvalidArgument, Code: stardust.CodeNotDirectory, Message: fmt.Sprintf("%s %q is not a directory", what, absolutePath(at))}
	}
	return err
}

func invalidArgumentError(format string, args ...any) error {
	return &stardust.Error{Status: stardust.StatusInvalidArgument, Message: fmt.Sprintf(format, args...)}
}
