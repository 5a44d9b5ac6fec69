package rescue

import (
	"cmp"
	"context"
	"encoding/json"
	"path"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history/replay"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/commit"
)

// One commit has at most so many edits, and so many bytes of their paths and attributes.
const commitEdits, commitBytes = 16384, 8 << 20

// goal is what a path is to have.
type goal struct {
	node
	inside goalsFunc
}

// goalsFunc returns the goals in the directory at a path: all, or at least those of some names.
type goalsFunc func(at string, only []string) (map[string]goal, error)

// whole returns the goal of having a node with all that is in it.
func whole(n node) goal {
	return goal{n, func(_ string, only []string) (map[string]goal, error) {
		children, err := n.children(only)
		goals := make(map[string]goal, len(children))
		for name, child := range children {
			goals[name] = whole(child)
		}
		return goals, err
	}}
}

// editor plans the edits that give some places of the bucket another tree, and then commits them.
type editor struct {
	*rescuer
	places    []string
	takesBack bool // the goal is made of the bucket's own trees
	edits     []edit
	content   []stardust.Digest // that they need
}

type edit struct {
	add   func(*stardust.Batch) error
	bytes int
}

// edit gives some places what the goal of the root has there, and returns the last revision. The last commit has one
// stamp, and any before it the other. Without a last stamp, it makes no commit that changes nothing.
func (r *rescuer) edit(ctx context.Context, places []string, want goal, part, last *commit.Stamp) (int64, error) {
	have, err := r.present(ctx)
	if err != nil {
		return 0, err
	}
	e := &editor{rescuer: r, places: places, takesBack: want.db == r.bucket}
	haveRoot, errHave := have.db.Replica().RootMetadata(ctx, have.at)
	wantRoot, errWant := want.db.Replica().RootMetadata(ctx, want.at)
	if err := cmp.Or(errHave, errWant, e.walk("/", have, want)); err != nil {
		return 0, err
	}
	if slices.Contains(places, "/") && !slices.Equal(haveRoot, wantRoot) {
		last = cmp.Or(last, part)
		last.Annotations[attributes.NameRoot] = wantRoot
	}
	if last == nil && len(e.edits) == 0 {
		return have.at, nil
	}
	return e.commit(ctx, part, cmp.Or(last, part))
}

func (e *editor) walk(at string, have node, want goal) error {
	only := e.namesOnTheWay(at)
	// On the way to a place, a backup only makes the directories that it needs.
	isNeeded := want.isDirectory() && !have.isDirectory()
	if only == nil || isNeeded || e.takesBack {
		if err := e.replace(at, have, want.node); err != nil {
			return err
		}
	}
	if !want.isDirectory() {
		return nil
	}
	haves, errHaves := have.children(only)
	wants, errWants := want.inside(at, only)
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

// namesOnTheWay returns those in a directory that lead to the places, or nil if it is within one.
func (e *editor) namesOnTheWay(at string) (names []string) {
	if isWithin(at, e.places) {
		return nil
	}
	for _, place := range e.places {
		rest, beneath := strings.CutPrefix(place, strings.TrimSuffix(at, "/")+"/")
		if beneath {
			name, _, _ := strings.Cut(rest, "/")
			names = append(names, name)
		}
	}
	return names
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
		e.content = append(e.content, want.Digest)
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

// commit copies the content, commits the edits, and returns the last revision.
func (e *editor) commit(ctx context.Context, part, last *commit.Stamp) (revision int64, _ error) {
	// If some is missing, the rest is still copied: another machine may have that, and can then bring the backup back.
	missing, err := replay.Payloads(ctx, e.lost, e.bucket, e.content)
	if err == nil && len(missing) > 0 {
		err = &stardust.Error{Status: stardust.StatusNotFound, Code: stardust.CodeForgotten}
	}
	if err != nil {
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
