package history

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// Branch copies a directory to a free path, and tags the commit in which the copy appears. It returns that revision,
// which is the base of a later [Merge]. Missing directories above the copy are made. No content is read or stored.
//
// It returns StatusConflict with CodeNameTaken if the path or the tag exists, StatusInvalidArgument for a file or an
// invalid tag, and the errors of [Copy]. It then leaves no copy, unless it cannot write at all. It is safe for concurrent use.
func Branch(ctx context.Context, db *stardust.DB, from, to, tag string) (revision int64, _ error) {
	if err := cmp.Or(db.Replica().BeforeDecision(ctx), checkNewTag(db, tag)); err != nil {
		return 0, err
	}
	unpin, err := db.PinHistory(ctx) // until the tag keeps the revision
	if err != nil {
		return 0, err
	}
	defer unpin()
	source, unpinSource, errPin := db.Tree().WithContext(ctx).PinLocal()
	defer unpinSource()
	if err := cmp.Or(errPin, checkDirectory(source, from, "the source"), checkPathIsFree(source, to)); err != nil {
		return 0, err
	}
	top, err := copyAtomically(ctx, db, source, from, to)
	if top.Entity == 0 {
		return 0, err
	}
	// A copy without its tag is of no use, even when the caller has gone. The commit to undo is that of the copy.
	last, stop := db.Outlast(commit.WithTracker(ctx, nil))
	defer stop()
	if err == nil {
		err = db.StoreTag(last, tree.Tag{Name: tag, Revision: top.Revision, Branch: top.Entity}, false)
	}
	if err != nil {
		return 0, errors.Join(err, db.Tree().WithContext(last).RemoveAll(top.Entity))
	}
	return top.Revision, nil
}

// copyAtomically makes a copy that appears at its path with one commit, so that nobody edits a part of it. A large copy is
// made under another name, and then renamed. The record is that of the copy, if one is left, also after an error.
func copyAtomically(ctx context.Context, db *stardust.DB, source stardust.Tree, from, to string) (top stardust.Record, _ error) {
	original, err := source.Resolve(from)
	if err != nil {
		return top, err
	}
	copyTo := func(ctx context.Context, job copyJob) error {
		job.originals = walkSourceNodes(source, original.Entity)
		report, err := runCopies(ctx, db, source, []copyJob{job}, CopyOptions{Parents: true})
		if err == nil {
			top = report.Top
		}
		return err
	}
	err = copyTo(ctx, copyJob{to: absolutePath(to), isOneCommit: true})
	if !errors.Is(err, errSeveralCommits) {
		return top, err
	}
	err = db.Run(ctx, &stardust.RunOptions{Command: commandCopy}, func(ctx context.Context) error {
		temporary := path.Join(path.Dir(absolutePath(to)), ".branch-"+rand.Text())
		if err := copyTo(ctx, copyJob{to: temporary}); err != nil {
			return err
		}
		renamed, err := db.Tree().WithContext(ctx).Rename(temporary, to, &stardust.RenameOptions{New: true})
		top = cmp.Or(renamed, top)
		return err
	})
	return top, err
}

func checkNewTag(db *stardust.DB, tag string) error {
	if err := tree.CheckTag(tag); err != nil {
		return invalidArgumentError("%v", err)
	}
	_, err := db.TagRevision(tag)
	return nameTakenUnlessAbsent(err, fmt.Sprintf("the tag %q", tag))
}

// checkTagIsUnaltered refuses a name that is a tag, if a replay has changed what the source of a merge has there.
// tagged is the tree that the name stands for.
func checkTagIsUnaltered(db *stardust.DB, name string, tagged stardust.Tree, source string) error {
	tags, err := db.StoredTags()
	i := slices.IndexFunc(tags, func(t tree.Tag) bool { return t.Name == strings.TrimSpace(name) })
	if err != nil || i < 0 {
		return err
	}
	for _, entity := range tags[i].Altered {
		names, err := tagged.Path(entity)
		if isAbsent(err) {
			continue
		}
		if err != nil {
			return err
		}
		branch := absolutePath(strings.Join(names, "/"))
		if isWithin(source, branch) || isWithin(branch, source) {
			const format = "a replay has changed what %q has at the tag %q; compare that with the target, and then set the tag again"
			return &stardust.Error{Status: stardust.StatusConflict, Message: fmt.Sprintf(format, branch, name)}
		}
	}
	return nil
}

func checkPathIsFree(now stardust.Tree, at string) error {
	_, err := now.Resolve(at)
	return nameTakenUnlessAbsent(err, fmt.Sprintf("the path %q", at))
}

// nameTakenUnlessAbsent takes the error of looking up a name that must be free. It returns nil if the
// name was not found, and CodeNameTaken if the lookup succeeded.
func nameTakenUnlessAbsent(err error, what string) error {
	switch {
	case isAbsent(err):
		return nil
	case err != nil:
		return err
	}
	return &stardust.Error{Status: stardust.StatusConflict, Code: stardust.CodeNameTaken, Message: what + " exists already; remove it, or choose another name"}
}
