package rescue

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"path"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/treepath"
)

const (
	// One commit has at most so many edits, and so many bytes of their paths and attributes.
	commitEdits, commitBytes = 16384, 8 << 20
	// parallelCopies is how many files are copied at a time; their commits share the wait for the disk.
	parallelCopies = 4
)

// goal is what a path is to have.
type goal struct {
	node
	// inside returns the goals of what is in it, given its path.
	inside func(at string) (map[string]goal, error)
}

// whole returns the goal of having a node with all that is in it.
func whole(n node) goal {
	return goal{n, func(at string) (map[string]goal, error) {
		children, err := n.children(at)
		goals := make(map[string]goal, len(children))
		for name, child := range children {
			goals[name] = whole(child)
		}
		return goals, err
	}}
}

// editor plans the edits that give the bucket another tree, and then commits them.
type editor struct {
	*rescuer
	edits   []edit
	content map[stardust.Digest]stardust.Tree // that they need, with a tree that has it
}

type edit struct {
	add   func(*stardust.Batch) error
	bytes int
}

func (r *rescuer) newEditor() *editor {
	return &editor{rescuer: r, content: make(map[stardust.Digest]stardust.Tree)}
}

// present returns the root that the edits apply to.
func (e *editor) present(ctx context.Context) (node, error) {
	now, err := e.bucket.Snapshot()
	if err != nil {
		return node{}, err
	}
	return e.rootOf(ctx, e.bucket, now.Revision())
}

// reach plans the way to a goal for the root, by a walk of the whole tree.
func (e *editor) reach(ctx context.Context, want goal) error {
	have, err := e.present(ctx)
	if err != nil {
		return err
	}
	return e.walk("/", have, want)
}

func (e *editor) walk(at string, have node, want goal) error {
	if err := e.replace(at, have, want.node); err != nil || !want.isDirectory() {
		return err
	}
	haves, errHaves := have.children(at)
	wants, errWants := want.inside(at)
	if err := cmp.Or(errHaves, errWants); err != nil {
		return err
	}
	for _, name := range namesOf(haves, wants) {
		if err := e.walk(path.Join(at, name), haves[name], wants[name]); err != nil {
			return err
		}
	}
	return nil
}

// take plans the edits that give a scope what another root has there. It visits nothing else.
func (e *editor) take(ctx context.Context, paths scope, from node) error {
	root, err := e.present(ctx)
	if err != nil {
		return err
	}
	done := "" // the last path that was taken with all that is in it
	for _, at := range slices.SortedFunc(maps.Keys(paths), treepath.Compare) {
		if done != "" && isAtOrBeneath(at, done) {
			continue
		}
		have, errHave := root.find(at)
		want, errWant := from.find(at)
		err = cmp.Or(errHave, errWant)
		switch {
		case err != nil:
		case paths[at] == throughout, paths[at] == itself && !want.isDirectory():
			done = at
			err = e.walk(at, have, whole(want))
		case paths[at] == itself, want.isDirectory() && !have.isDirectory():
			err = e.replace(at, have, want)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// replace plans the edits that put one node in the place of another. A directory that stays one keeps its children.
func (e *editor) replace(at string, have, want node) error {
	same, err := alike(have, want)
	if err != nil || same {
		return err
	}
	if have.exists() && have.Kind != want.Kind {
		e.add(len(at), func(b *stardust.Batch) error { return b.Delete(at, &stardust.DeleteOptions{Recursive: true}) })
		have = node{}
	}
	if !want.exists() {
		return nil
	}
	text, err := changedAttributes(have, want)
	if err != nil {
		return err
	}
	if !want.isDirectory() {
		e.content[want.Digest] = want.tree
	}
	e.add(len(at)+len(text), func(b *stardust.Batch) error {
		attributes, err := stardust.Parse(text, stardust.JSON)
		if err != nil {
			return err
		}
		if want.isDirectory() {
			return b.Mkdir(at, &stardust.MkdirOptions{Attributes: attributes})
		}
		return b.PutPublished(at, want.Digest, &stardust.PutOptions{Attributes: attributes})
	})
	return nil
}

func (e *editor) add(bytes int, add func(*stardust.Batch) error) {
	e.edits = append(e.edits, edit{add, bytes})
}

// changedAttributes returns the JSON of the attributes of one node, with null for those that only another has.
func changedAttributes(have, want node) ([]byte, error) {
	old, errOld := have.attributes()
	changes, errNew := want.attributes()
	if err := cmp.Or(errOld, errNew); err != nil {
		return nil, err
	}
	for name := range old {
		if changes[name] == nil {
			changes[name] = json.RawMessage("null")
		}
	}
	return json.Marshal(changes)
}

// commit copies the content, commits the edits, and returns the last revision. The last commit
// has one stamp, and any before it the other.
func (e *editor) commit(ctx context.Context, part, last *commit.Stamp) (revision int64, _ error) {
	if err := e.copyContent(ctx); err != nil {
		return 0, err
	}
	first, bytes := 0, 0
	for i := range e.edits {
		if i-first == commitEdits || bytes >= commitBytes {
			if _, err := e.commitSome(ctx, e.edits[first:i], part); err != nil {
				return 0, err
			}
			first, bytes = i, 0
		}
		bytes += e.edits[i].bytes
	}
	return e.commitSome(ctx, e.edits[first:], last)
}

func (e *editor) commitSome(ctx context.Context, edits []edit, stamp *commit.Stamp) (int64, error) {
	ctx = commit.WithStamp(ctx, stamp)
	if len(edits) == 0 {
		return e.bucket.Replica().CommitStamp(ctx)
	}
	b := e.bucket.Tree().WithContext(ctx).NewBatch(&stardust.BatchOptions{Separable: true})
	defer b.Close()
	for _, edit := range edits {
		if err := edit.add(b); err != nil {
			return 0, err
		}
	}
	result, err := b.Commit()
	return result.Revision, err
}

// copyContent publishes the payloads that the bucket lacks. If some are missing, it still copies the others:
// another machine may have the rest, and can then bring the state back.
func (e *editor) copyContent(ctx context.Context) error {
	group, failed := errgroup.WithContext(ctx)
	group.SetLimit(parallelCopies)
	var missing atomic.Pointer[error]
	for digest, from := range e.content {
		if failed.Err() != nil {
			break
		}
		group.Go(func() error {
			err := copyPayload(from, e.bucket.Tree().WithContext(ctx), digest)
			if isForgotten(err) {
				missing.Store(&err)
			}
			return unlessForgotten(err)
		})
	}
	err := cmp.Or(group.Wait(), ctx.Err())
	if err == nil && missing.Load() != nil {
		return *missing.Load()
	}
	return err
}

func copyPayload(from, to stardust.Tree, digest stardust.Digest) error {
	_, err := to.Manifest(digest)
	if !errors.Is(err, stardust.StatusNotFound) {
		return err
	}
	reader, err := from.Open(digest)
	if err != nil {
		return err
	}
	defer reader.Close()
	_, err = to.Publish(reader)
	return err
}
