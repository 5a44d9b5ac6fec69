package stardust

import (
	"cmp"
	"errors"
	"iter"
	"path"
	"strings"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// MaxReads is how many reads of a [Batch] its commit checks one by one. Each path counts as one, and so does each name
// in a listing. If it has read more, any change in a directory that it has looked into is a conflict.
const MaxReads = commit.MaxReads

// batchView is what a batch reads: one revision, with the batch's edits over it.
type batchView struct {
	snapshot Tree
	unpin    func()
	staging  *commit.Staging
	count    int // toward MaxReads
	// recent has the reads since the last edit. Repeating one adds nothing to check.
	recent map[readKey]bool
}

type readKey struct {
	verb        commit.Verb
	path, after string
	limit       int
}

// peek is the verb of a Stat that the commit does not check.
const peek commit.Verb = 0

// fewEdits is below how many edits a read of one node counts as short. It may have to plan them first.
const fewEdits = 16

// read makes a read a part of the batch, and calls use with what it has found. b.mu is held meanwhile.
func (b *Batch) read(verb commit.Verb, path string, use func(*catalog.View, *commit.Found) error) error {
	return b.readAs(commit.Edit{Verb: verb}, path, use)
}

// readAs is read with an edit that lacks only its target.
func (b *Batch) readAs(read commit.Edit, path string, use func(*catalog.View, *commit.Found) error) (err error) {
	read.At, err = splitPath(path)
	if err != nil {
		return withOp(opBatch, err)
	}
	var answer error // which does not end the batch
	err = b.reading(func() error {
		tables := b.tree.db.engine().Catalog
		inView := tables.Read
		if cmp.Or(read.Verb, commit.Stat) == commit.Stat && len(b.edits) < fewEdits {
			inView = tables.ReadFew
		}
		return inView(b.tree.context(), b.view.snapshot.at, func(view *catalog.View) error {
			err := b.view.staging.CheckPurges(view, b.edits)
			if err != nil {
				return err
			}
			found, err := b.record(view, read)
			if err == nil && found.Absent == nil {
				found.Absent = use(view, &found)
			}
			answer = found.Absent
			return err
		})
	})
	return cmp.Or(err, withOp(opBatch, answer))
}

// reading calls fn while the batch has a view, and b.mu is held. An error ends the batch.
func (b *Batch) reading(fn func() error) error {
	b.turn.activity().Begin()
	defer b.turn.activity().End()
	if err := b.tree.db.enter(); err != nil {
		return withOp(opBatch, err)
	}
	defer b.tree.db.calls.Done()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err != nil {
		return b.err
	}
	err := b.beginReading()
	if err == nil {
		err = fn()
	}
	if errors.As(err, new(*catalog.ForgottenError)) {
		err = conflict(CodeStaleRevision, "the revision that the batch reads has been forgotten; run the transaction again")
	}
	if err != nil {
		b.abandon(b.explain(err))
	}
	return b.err
}

// Refresh lets the batch read the latest revision from now on. It returns the error that Commit would, and ends the
// batch, if a read so far is no longer true or an edit can no longer be made. It takes as long as planning all edits.
func (b *Batch) Refresh() error {
	return b.reading(func() error {
		v := b.view
		latest, unpin, err := b.pinSnapshot()
		if err != nil || latest.at == v.snapshot.at {
			unpin()
			return err
		}
		defer v.unpin()
		v.snapshot, v.unpin = latest.Waiting(), unpin
		return v.snapshot.read(func(view *catalog.View) (err error) {
			v.staging, err = v.staging.Advance(view, latest.at, b.edits)
			return err
		})
	})
}

// beginReading takes the snapshot, at the first read. b.mu is held.
func (b *Batch) beginReading() error {
	if b.view != nil {
		return nil
	}
	snapshot, unpin, err := b.pinSnapshot()
	if err != nil {
		return err
	}
	b.view = &batchView{
		snapshot: snapshot.Waiting(), unpin: unpin,
		staging: commit.NewStaging(snapshot.at), recent: make(map[readKey]bool),
	}
	return nil
}

// pinSnapshot pins the latest revision, or for a rehearsal that of its model.
func (b *Batch) pinSnapshot() (_ Tree, unpin func(), _ error) {
	revision, pinned := b.try.PinnedRevision()
	if !pinned {
		return b.pinLatest()
	}
	past := b.tree
	past.at = revision
	return past, func() {}, nil
}

// pinLatest catches up with a bucket first, unless a turn has done that.
func (b *Batch) pinLatest() (_ Tree, unpin func(), err error) {
	if b.turn == nil {
		err = b.tree.db.beforeDecision(b.tree.context())
	}
	if err != nil {
		return b.tree, func() {}, err
	}
	return b.tree.local().Pin()
}

// record answers a read, and adds it to the list that the commit checks. b.mu is held.
func (b *Batch) record(view *catalog.View, read commit.Edit) (commit.Found, error) {
	v, key := b.view, readKey{read.Verb, read.At.Path, read.After, read.Limit}
	read.Verb = cmp.Or(read.Verb, commit.Stat)
	found, err := v.staging.Read(view, b.edits, &read)
	if err != nil || key.verb == peek || v.recent[key] || v.count > MaxReads {
		return found, err
	}
	v.count += 1 + len(found.Children)
	if v.count > MaxReads {
		v.staging.Coarsen()
		return v.staging.Read(view, b.edits, &read)
	}
	v.recent[key] = true
	b.edits, b.labels, b.drafts = append(b.edits, read), append(b.labels, editLabel{}), append(b.drafts, nil)
	return found, nil
}

// recordOf returns the record of a staged node. Entities that the batch makes are negative.
func (v *batchView) recordOf(n *catalog.Node) Record {
	r := newRecord(n)
	if v.staging.IsNew(r.Entity) {
		r.Entity = -r.Entity
	}
	if v.staging.IsNew(r.Parent) {
		r.Parent = -r.Parent
	}
	return r
}

// describe describes a staged node. Unless it has a stored time, one that the batch has changed has the present one.
func (v *batchView) describe(view *catalog.View, n *catalog.Node) (FileInfo, error) {
	info := plainInfo(v.recordOf(n))
	if n.Entity == catalog.Root {
		return info, nil
	}
	value, err := v.staging.Tree().Attribute(n.Entity, attributes.NameFile)
	if err != nil {
		return info, err
	}
	kept := tree.DecodeFile(value)
	if v.staging.IsEdited(n.Entity) {
		kept.MTime = cmp.Or(kept.MTime, v.snapshot.db.options.Now().UTC())
	}
	summary, err := summarize(view, &info, &kept)
	info.mode, info.modified = summary.Mode, summary.Modified
	return info, err
}

// Stat is [Tree.Stat] of what the batch sees. A node keeps the revision that it had before the batch. One
// that the batch has made has none, and a negative entity.
func (b *Batch) Stat(path string) (info FileInfo, err error) {
	err = b.read(commit.Stat, path, func(view *catalog.View, found *commit.Found) (err error) {
		info, err = b.view.describe(view, &found.Node)
		return err
	})
	return info, err
}

// Attributes is [Tree.Attributes] of the node at a path, as the batch sees it.
func (b *Batch) Attributes(path string) (document *Document, err error) {
	err = b.read(commit.Stat, path, func(_ *catalog.View, found *commit.Found) error {
		if found.Node.Entity == catalog.Root {
			return invalid("path %s: the root has no attributes", tree.Quote(path))
		}
		written, err := tree.Attributes(b.view.staging.Tree(), found.Node.Entity)
		if err == nil {
			document = newDocument(attributesValue(&found.Node, written))
		}
		return err
	})
	return document, err
}

// List is [Tree.List] of what the batch sees when the iteration begins. The commit depends on all
// children, however many are used; see [Batch.ListPage].
func (b *Batch) List(path string) iter.Seq2[Record, error] { return b.ListPage(path, "", 0) }

// ListPage is [Batch.List] of the first limit children whose names follow after. A limit below 1 means all.
// It reads only those, and the commit fails only if the same call would yield something else by then.
func (b *Batch) ListPage(path, after string, limit int) iter.Seq2[Record, error] {
	read := commit.Edit{Verb: commit.Page, After: after, Limit: max(limit, 0)}
	if after == "" && read.Limit == 0 {
		read.Verb = commit.List // which holders of earlier releases know
	}
	return func(yield func(Record, error) bool) {
		var records []Record
		err := b.readAs(read, path, func(_ *catalog.View, found *commit.Found) error {
			for i := range found.Children {
				records = append(records, b.view.recordOf(&found.Children[i]))
			}
			return nil
		})
		if err != nil {
			yield(Record{}, err)
		}
		for _, r := range records {
			if !yield(r, nil) {
				return
			}
		}
	}
}

// Glob returns the nodes that match a pattern, by their whole paths. Each part of the pattern is one of [path.Match], or
// "**" for any number of names. Unlike a listing, it makes the commit depend on the matches alone.
func (b *Batch) Glob(pattern string) (matches map[string]Record, err error) {
	for part := range strings.SplitSeq(pattern, "/") {
		if _, err := path.Match(part, ""); err != nil {
			return nil, withOp(opBatch, invalid("pattern %s: %v", tree.Quote(pattern), err))
		}
	}
	matches = make(map[string]Record)
	err = b.read(commit.Glob, pattern, func(_ *catalog.View, found *commit.Found) error {
		for _, n := range found.Children {
			whole := n.Name
			_, n.Name = path.Split(whole)
			matches[whole] = b.view.recordOf(&n)
		}
		return nil
	})
	return matches, err
}

// ReadDir is [Batch.List] with what [Batch.Stat] says of each child.
func (b *Batch) ReadDir(path string) (children []FileInfo, err error) {
	err = b.read(commit.List, path, func(view *catalog.View, found *commit.Found) (err error) {
		children = make([]FileInfo, len(found.Children))
		for i := 0; i < len(children) && err == nil; i++ {
			children[i], err = b.view.describe(view, &found.Children[i])
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return children, nil
}

// OpenFile is [Tree.OpenFile] of what the batch sees. Content that the batch itself brings can be read
// only until the batch ends.
func (b *Batch) OpenFile(path string) (*File, error) { return b.openFile(commit.Stat, path) }

// Peek is [Batch.OpenFile], but the commit does not check this read. It is for a caller whose edit
// has the condition itself, such as an ExpectedRevision.
func (b *Batch) Peek(path string) (*File, error) { return b.openFile(peek, path) }

func (b *Batch) openFile(verb commit.Verb, path string) (*File, error) {
	reader, info, err := b.open(verb, (*payload.Store).NewReader, path)
	if err != nil {
		return nil, err
	}
	stream, err := b.tree.newStream(opOpen, &PluginStream{reader: reader, activity: b.turn.activity()})
	if err != nil {
		return nil, err
	}
	return &File{&Reader{stream}, info}, nil
}

// ReadFile is [Tree.ReadFile] of what the batch sees.
func (b *Batch) ReadFile(path string) (data []byte, err error) {
	b.turn.activity().Begin()
	defer b.turn.activity().End()
	reader, _, err := b.open(commit.Stat, (*payload.Store).NewWholeReader, path)
	if err != nil {
		return nil, err
	}
	if err := b.tree.readWith(reader, readAllInto(&data)); err != nil {
		return nil, err
	}
	return data, nil
}

func (b *Batch) open(verb commit.Verb, open opener, path string) (reader *payload.Reader, info FileInfo, err error) {
	var snapshot Tree
	err = b.read(verb, path, func(view *catalog.View, found *commit.Found) (err error) {
		info, err = b.view.describe(view, &found.Node)
		snapshot = b.view.snapshot
		own := b.content[found.Node.Digest]
		if own != nil && err == nil {
			reader = own.NewReader()
		}
		return cmp.Or(err, checkFile(path, &info.Record))
	})
	if verb != peek { // the caller of a peek stores the content again, so its digest is verified
		snapshot = snapshot.byPath()
	}
	if err == nil && reader == nil {
		reader, err = snapshot.newReader(open, func(*catalog.Lookup) (Digest, error) { return info.Record.Digest, nil })
	}
	return reader, info, withOp(opOpen, err)
}
