package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
)

// parallelUpdates is how many existing nodes are updated at a time; their commits share the
// wait for the disk.
const parallelUpdates = 64

// CopyOptions are the options of [Copy]. A nil pointer means the zero value.
type CopyOptions struct {
	// Merge lays the copy over what is there: files and directories that exist get the
	// source's content and attributes, and what the source lacks stays.
	Merge bool
	// Parents makes the directories above the copy that are missing.
	Parents bool
}

// CopyReport says what a copy did. It is valid after an error, too.
type CopyReport struct {
	// Top is the copy itself.
	Top stardust.Record
	// Created counts new files and directories; Changed and Unchanged, files that were there.
	Created, Changed, Unchanged int64
	// Conflicts has an error of CodeOtherKind for each file that a directory is in the way
	// of, and the reverse. They are left as they are.
	Conflicts []error
}

// Restore gives a path, or another one, the state that it had at a revision: it is [Copy]
// from that revision with Merge and Parents, and also returns the errors of [stardust.DB.AsOf].
func Restore(ctx context.Context, db *stardust.DB, revision int64, from, to string) (*CopyReport, error) {
	then, err := db.AsOf(revision)
	if err != nil {
		return new(CopyReport), err
	}
	return Copy(ctx, db, then.Tree(), from, to, &CopyOptions{Merge: true, Parents: true})
}

// Copy copies a file or directory of a tree of the database, such as a snapshot's, to a path
// in its present tree, with all attributes. No content is read or stored. New nodes are made
// [stardust.MaxNodes] to a commit, and several commits are one run. Without Merge, a copy that fails part way is removed;
// with it, the same call continues.
//
// It returns StatusNotFound when from or the directory of to is missing, StatusConflict with
// CodeNameTaken when to exists and Merge is not set, StatusInvalidArgument for a file in
// place of the root, and the errors of a commit. It is safe for concurrent use.
func Copy(ctx context.Context, db *stardust.DB, source stardust.Tree, from, to string, options *CopyOptions) (*CopyReport, error) {
	return CopyAll(ctx, db, source, []Pair{{from, to}}, options)
}

// Pair is a path to copy, and the path of its copy.
type Pair struct{ From, To string }

// CopyAll is [Copy] of several paths, whose new nodes share commits. No copy may lie within
// another. The report's Top is the first copy.
func CopyAll(ctx context.Context, db *stardust.DB, source stardust.Tree, pairs []Pair, options *CopyOptions) (*CopyReport, error) {
	var o CopyOptions
	if options != nil {
		o = *options
	}
	source = source.WithContext(ctx)
	jobs := make([]copyJob, len(pairs))
	for i, pair := range pairs {
		top, err := source.Resolve(pair.From)
		if err != nil {
			return new(CopyReport), err
		}
		to := absolute(pair.To)
		if to == "" && (top.Kind == stardust.KindFile || !o.Merge) {
			return new(CopyReport), &stardust.Error{Status: stardust.StatusInvalidArgument, Message: "a " + string(top.Kind) + " cannot take the place of the root directory"}
		}
		jobs[i] = copyJob{to: to, kind: top.Kind, inPlace: to == absolute(pair.From), originals: walkOriginals(source, top.Entity)}
	}
	return runCopies(ctx, db, jobs, o)
}

// copyJob is one file or directory to copy.
type copyJob struct {
	to      string // absolute
	kind    stardust.RecordKind
	inPlace bool // the copy goes where the source was, and so keeps its hard links
	// originals yields the node and its contents, in the order of [stardust.Tree.Walk].
	originals iter.Seq2[original, error]
}

// original is a node to copy, and a tree that has it.
type original struct {
	stardust.Entry
	tree stardust.Tree
}

func walkOriginals(source stardust.Tree, top int64) iter.Seq2[original, error] {
	return func(yield func(original, error) bool) {
		for entry, err := range source.Walk(top) {
			if !yield(original{entry, source}, err) {
				return
			}
		}
	}
}

// runCopies makes copies in their order, as one run. A copy may lie within an earlier one.
func runCopies(ctx context.Context, db *stardust.DB, jobs []copyJob, options CopyOptions) (*CopyReport, error) {
	c := copier{tree: db.Tree().WithContext(ctx), options: options, unwritten: make(map[string]bool), report: new(CopyReport)}
	c.updates.SetLimit(parallelUpdates)
	err := db.Run(ctx, &stardust.RunOptions{Command: "copy"}, func(inRun context.Context) error {
		c.alone, c.tree, c.patch = c.tree, db.Tree().WithContext(inRun), func(entity int64, attributes *stardust.Document) error {
			_, err := db.PatchContext(inRun, entity, attributes, 0)
			return err
		}
		c.inRun = c.tree
		if len(jobs) == 1 && jobs[0].kind == stardust.KindFile {
			c.tree = c.alone
		}
		return cmp.Or(c.all(ctx, jobs), c.updates.Wait(), ctx.Err())
	})
	if err != nil && !c.options.Merge && len(c.made) > 0 {
		// Part of a copy is of no use, even when the caller has gone.
		err = errors.Join(err, c.alone.WithContext(context.WithoutCancel(ctx)).RemoveAll(c.made...))
	}
	return c.report, err
}

// copier is a copy under way.
type copier struct {
	// inRun and patch write as part of the copy's run; alone writes a copy that is one commit.
	// tree is the one of the two that is in use.
	tree, inRun, alone stardust.Tree
	patch              func(entity int64, attributes *stardust.Document) error
	several            bool    // something else than the last batch may be written
	job                copyJob // the present one
	first              bool    // it is the first job
	options            CopyOptions

	batch     []stardust.NewNode
	parents   []*directory    // of the walk's current node, from the one above the top
	tops      []int           // the indexes in the batch of the jobs' own nodes
	made      []int64         // those of earlier batches
	unwritten map[string]bool // the paths of the earlier jobs that the batch may have nodes of
	updates   errgroup.Group

	mu     sync.Mutex // guards the report's counts of updates
	report *CopyReport
}

// directory is one of the present tree, or of the batch. Nil stands for one in conflict.
type directory struct {
	entity   int64
	position int // from 1, in the batch; zero when it exists
}

func (c *copier) all(ctx context.Context, jobs []copyJob) error {
	for i, job := range jobs {
		c.job, c.first = job, i == 0
		if err := c.flushAbove(job.to); err != nil {
			return err
		}
		if err := c.walk(ctx); err != nil {
			return err
		}
		c.unwritten[job.to] = true
	}
	if !c.several {
		_ = c.updates.Wait() // they wrote nothing, and the caller asks again
		c.tree = c.alone
	}
	return c.flush()
}

// flushAbove writes the batch if it may have a directory above an absolute path.
func (c *copier) flushAbove(to string) error {
	for above := path.Dir(to); len(above) > 1; above = path.Dir(above) {
		if c.unwritten[above] {
			c.several = true
			return c.flush()
		}
	}
	return nil
}

func (c *copier) walk(ctx context.Context) error {
	above, name := path.Split(c.job.to)
	parent, err := c.tree.Resolve(above)
	if err != nil && c.options.Parents {
		_ = c.updates.Wait() // they use the tree, and the caller asks again
		c.tree, c.several = c.inRun, true
		parent, _, err = c.tree.MakeDirectories(above)
	}
	if err != nil {
		return err
	}
	c.parents = []*directory{{entity: parent.Entity}}
	for entry, err := range c.job.originals {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		depth := 0
		if entry.Path == "" {
			entry.Record.Name = name
		} else {
			depth = 1 + strings.Count(entry.Path, "/")
		}
		made, err := c.copy(entry, c.parents[depth])
		if err != nil {
			return err
		}
		c.parents = append(c.parents[:depth+1], made)
		if len(c.batch) == stardust.MaxNodes {
			c.several = true
			if err := c.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

// copy decides what becomes of one node, and returns the directory for its children.
func (c *copier) copy(entry original, parent *directory) (*directory, error) {
	r := entry.Record
	if parent == nil || r.Name == "" { // the present root is always there
		return parent, nil
	}
	attributes, err := entry.tree.AttributesToCopy(r.Entity, c.job.inPlace)
	if err != nil {
		return nil, err
	}
	if c.options.Merge && parent.position == 0 {
		switch now, err := c.tree.Lookup(parent.entity, r.Name); {
		case err == nil:
			return c.merge(entry.Entry, now, attributes), nil
		case !isAbsent(err):
			return nil, err
		}
	}
	node := stardust.NewNode{Name: r.Name, Parent: parent.entity, Under: parent.position, Attributes: attributes}
	if r.Kind == stardust.KindFile {
		node.Digest = &r.Digest
	}
	if entry.Path == "" {
		c.tops = append(c.tops, len(c.batch))
	}
	c.batch = append(c.batch, node)
	return &directory{position: len(c.batch)}, nil
}

// merge makes a node that exists like the source's.
func (c *copier) merge(source stardust.Entry, now stardust.Record, attributes *stardust.Document) *directory {
	at, top := path.Join(c.job.to, source.Path), c.first && source.Path == ""
	if top {
		c.report.Top = now
	}
	if now.Kind != source.Record.Kind {
		c.report.Conflicts = append(c.report.Conflicts, &stardust.Error{
			Status: stardust.StatusConflict, Code: stardust.CodeOtherKind,
			Message: fmt.Sprintf("%q is a %s now and was a %s", path.Join(path.Base("."+c.job.to), source.Path), now.Kind, source.Record.Kind),
		})
		return nil
	}
	c.several = c.several || source.Record != now
	c.updates.Go(func() (err error) {
		after := now
		switch {
		case source.Record == now:
		case now.Kind == stardust.KindFile:
			after, err = c.tree.PutPublished(at, source.Record.Digest, &stardust.PutOptions{Attributes: attributes})
		default:
			err = c.patch(now.Entity, attributes)
		}
		if err == nil && now.Kind == stardust.KindFile {
			c.count(top, now, after)
		}
		return err
	})
	return &directory{entity: now.Entity}
}

func (c *copier) count(top bool, before, after stardust.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if top {
		c.report.Top = after
	}
	if after.Revision == before.Revision {
		c.report.Unchanged++
	} else {
		c.report.Changed++
	}
}

// flush creates the batch's nodes in one commit.
func (c *copier) flush() error {
	if len(c.batch) == 0 {
		return nil
	}
	records, err := c.tree.Create(c.batch...)
	if err != nil {
		return err
	}
	for _, i := range c.tops {
		c.made = append(c.made, records[i].Entity)
	}
	c.mu.Lock()
	if c.report.Top.Entity == 0 && len(c.tops) > 0 {
		c.report.Top = records[c.tops[0]]
	}
	c.mu.Unlock()
	for _, d := range c.parents {
		if d != nil && d.position > 0 {
			d.entity, d.position = records[d.position-1].Entity, 0
		}
	}
	c.report.Created += int64(len(c.batch))
	c.batch, c.tops = c.batch[:0], c.tops[:0]
	clear(c.unwritten)
	return nil
}
