package history

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
)

// A copy commits whenever it has collected this many nodes, or this many bytes of attributes and paths.
const (
	commitNodes = 32 << 10
	commitBytes = 16 << 20
)

// The commands that the log shows for the runs of this package.
const (
	commandCopy    = "copy"
	commandRestore = "restore"
	commandUndo    = "undo"
)

var errSeveralCommits = errors.New("the edits do not fit in one commit")

// edit adds one edit to a batch.
type edit func(*stardust.Batch) error

// editor collects the edits of a copy, an undo or a merge. They are one commit if they fit, and else a run.
type editor struct {
	inRun            stardust.Tree
	hasCommittedPart bool // some edits are committed already, as part of the run
	// isForBatch is true if the edits go into a batch of the caller's. The editor then commits nothing.
	isForBatch bool
	// isOneCommit makes commitIfFull fail with errSeveralCommits in place of a commit.
	isOneCommit bool
	// commitRest commits the collected edits as the last ones.
	commitRest func() error

	edits []edit
	// committed has the callbacks that receive an edited node's record after the commit, by the edit's index.
	committed    map[int]func(stardust.Record)
	nodes, bytes int
	parked       int // the number of nodes that the edits leave under a temporary name
}

// newBatchEditor returns an editor whose edits go into a batch of the caller's.
func newBatchEditor() *editor {
	return &editor{isForBatch: true, committed: make(map[int]func(stardust.Record))}
}

// withEditor commits the edits that plan adds. If they take several commits, those are a run. If named is true, the
// log shows the run's command for a single commit too.
func withEditor(ctx context.Context, db *stardust.DB, run core.RunOptions, named bool, plan func(*editor) error) error {
	return (*core.DB)(db).Run(ctx, &run, func(inRun context.Context) error {
		e := &editor{inRun: db.Tree().WithContext(inRun), committed: make(map[int]func(stardust.Record))}
		commit := func(ctx context.Context) error { return e.commit(db.Tree().WithContext(ctx)) }
		e.commitRest = func() error {
			switch {
			case e.hasCommittedPart:
				return commit(inRun)
			case named && len(e.edits) > 0:
				return (*core.DB)(db).Run(ctx, &core.RunOptions{Command: run.Command, Stepwise: true}, commit)
			}
			return commit(ctx)
		}
		if err := plan(e); err != nil {
			return err
		}
		return e.commitRest()
	})
}

func (e *editor) add(one edit) { e.edits = append(e.edits, one) }

// afterCommit registers a callback that receives the record of the last edit's node once that edit is committed.
func (e *editor) afterCommit(committed func(stardust.Record)) {
	e.committed[len(e.edits)-1] = committed
}

// addCopy adds the edit that makes the node at a path a copy of a source node. The options say what
// must be there now.
func (e *editor) addCopy(from *sourceNode, to string, linked bool, options stardust.PutOptions) (err error) {
	copied, err := from.attributes(linked)
	if err != nil {
		return err
	}
	options.Attributes = copied
	text, err := copied.JSON()
	e.nodes++
	e.bytes += len(text) + len(to)
	if from.Record.Kind == stardust.KindFile {
		digest := from.Record.Digest
		e.add(func(b *stardust.Batch) error { return b.PutPublished(to, digest, &options) })
		return err
	}
	directory := &stardust.MkdirOptions{Parents: options.Parents, New: options.New, Attributes: options.Attributes}
	e.add(func(b *stardust.Batch) error { return b.Mkdir(to, directory) })
	return err
}

// commitIfFull commits the collected edits if they have reached the limits of one commit. Call it only where readers
// may see those edits without the later ones.
func (e *editor) commitIfFull() error {
	if e.isForBatch || e.parked > 0 || e.nodes < commitNodes && e.bytes < commitBytes {
		return nil
	}
	if e.isOneCommit {
		return errSeveralCommits
	}
	e.hasCommittedPart = true
	return e.commit(e.inRun)
}

func (e *editor) commit(tree stardust.Tree) error {
	if len(e.edits) == 0 {
		return nil
	}
	batch := tree.NewBatch(&stardust.BatchOptions{MaxEdits: len(e.edits), Separable: true})
	if err := e.addTo(batch); err != nil {
		return unwrapEditError(err)
	}
	result, err := batch.Commit()
	if err != nil {
		return unwrapEditError(err)
	}
	e.runCommitCallbacks(result)
	e.reset()
	return nil
}

// runCommitCallbacks runs the callbacks of afterCommit. The batch must have had only the editor's edits.
func (e *editor) runCommitCallbacks(result stardust.BatchResult) {
	for i, committed := range e.committed {
		committed(result.Records[i])
	}
}

// reset drops the collected edits.
func (e *editor) reset() {
	e.edits, e.nodes, e.bytes, e.parked = nil, 0, 0, 0
	clear(e.committed)
}

// addTo adds the edits to a batch.
func (e *editor) addTo(batch *stardust.Batch) error {
	for _, add := range e.edits {
		if err := add(batch); err != nil {
			return err
		}
	}
	return nil
}

// unwrapEditError drops the number of an edit, which means nothing to our caller.
func unwrapEditError(err error) error {
	failed, ok := errors.AsType[*stardust.EditError](err)
	if ok {
		return failed.Err
	}
	return err
}
