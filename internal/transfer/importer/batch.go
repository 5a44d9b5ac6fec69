package importer

import (
	"cmp"
	"context"

	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/fileindex"
)

// Limits on one commit of an import.
//
// An import is one commit if it has at most maxBatchItems changes and maxMetadata, so that readers never see half of a folder.
// A larger one goes in steps, as does an archive.
//
// Each new file changes a random page of the index of digests, and a commit writes every changed page.
// So that the writes for each file stay the same, a commit's items grow with the database: from
// batchItems, by one for every entitiesPerBatchItem entities, up to what memory allows.
const (
	batchItems           = 1024
	entitiesPerBatchItem = 12
	maxBatchItems        = 16 * batchItems
	// storedQueueLength is how many items wait while a commit is written, so that the workers go on meanwhile.
	storedQueueLength = maxBatchItems / 8
	// batchBytes bounds the content that is not durable yet.
	batchBytes = 256 << 20
	// batchMetadata bounds the names and attributes of more than batchItems items, in bytes.
	batchMetadata = 4 << 20
	// maxMetadata limits the bytes of names and attributes in any commit, however few its items. It is half of what
	// fits in a commit.
	maxMetadata = 16 << 20
)

// nextCommit collects the items for an import's next commit.
type nextCommit struct {
	items             []*Item
	staged, examined  int   // how many of the items are staged, and are known to be changes
	content, metadata int64 // in bytes; content is that of the other items
}

func (p *nextCommit) add(item *Item) {
	p.items = append(p.items, item)
	p.metadata += int64(len(item.Name) + len(item.Attributes))
	if item.Content != nil {
		p.content += item.Content.Size()
	}
}

// isBatchFull reports whether the collected items are enough for a commit, without waiting for more.
func (im *importer) isBatchFull(p *nextCommit) bool {
	switch {
	case p.content >= batchBytes, p.metadata >= maxMetadata:
		return true
	case len(p.items) < batchItems:
		return false
	}
	return p.metadata >= batchMetadata || int64(len(p.items)) >= min(im.lastEntity/entitiesPerBatchItem, maxBatchItems)
}

// exceedsOneCommit reports whether the collected items are more than an import that is one commit may have.
func (p *nextCommit) exceedsOneCommit() bool {
	return len(p.items) > maxBatchItems || p.metadata > maxMetadata
}

// commitBatches commits the items from the walk and the workers. When the caller cancels, those already received are still
// staged or committed, so that the next import has less to do.
func (im *importer) commitBatches(ctx, caller context.Context) (err error) {
	var next nextCommit
	defer func() { abandonContents(next.items) }() // after an error
	last, stop := im.to.Outlast(caller)
	defer stop()
	im.lastCommit = im.o.Now()
	for item := range im.stored {
		if err := im.collect(last, &next, item); err != nil {
			return err
		}
	}
	switch {
	case im.sendError == nil:
		if err := im.collectDeferredLinks(ctx, &next); err != nil {
			return err
		}
		if im.o.Delete && !im.isInSteps && len(im.gone) > 0 && len(next.items) > batchItems { // which makes room for the removals
			if err := im.dropUnchanged(ctx, &next); err != nil {
				return err
			}
		}
		return im.commitLast(ctx, next.items)
	case caller.Err() != nil && im.isInSteps:
		err = im.commit(last, next.items, nil)
	case caller.Err() != nil:
		err = im.stage(last, &next)
	}
	return cmp.Or(err, im.sendError)
}

// collect adds an item to the next commit, and stages or commits what is due.
func (im *importer) collect(ctx context.Context, next *nextCommit, item *Item) error {
	next.add(item)
	if !im.isInSteps && next.exceedsOneCommit() && (len(next.items) >= next.examined+batchItems || next.metadata > maxMetadata) {
		if err := im.dropUnchanged(ctx, next); err != nil {
			return err
		}
		im.isInSteps = next.exceedsOneCommit()
	}
	isOverdue := im.o.CommitInterval > 0 && im.o.Now().Sub(im.lastCommit) >= im.o.CommitInterval
	if isOverdue || im.isInSteps && im.isBatchFull(next) {
		items := next.items
		*next, im.lastCommit = nextCommit{}, im.o.Now()
		return im.commit(ctx, items, nil)
	}
	if next.content >= batchBytes {
		return im.stage(ctx, next)
	}
	return nil
}

// dropUnchanged takes from the next commit the items that the tree has already, and reports them. Without an index, a large
// import with few changes has many of those.
func (im *importer) dropUnchanged(ctx context.Context, next *nextCommit) error {
	unexamined := next.items[next.examined:]
	same, err := im.to.AreUnchanged(ctx, unexamined)
	if err != nil {
		return err
	}
	var unchanged []*Item
	changes := nextCommit{}
	for i, item := range next.items {
		if i >= next.examined && same[i-next.examined] {
			unchanged = append(unchanged, item)
			continue
		}
		if changes.add(item); i < next.staged {
			changes.staged, changes.content = len(changes.items), 0
		}
	}
	changes.examined = len(changes.items)
	*next = changes
	return im.commit(ctx, unchanged, nil) // which makes no revision
}

// commitLast commits the last items. The removals join that commit if it has room for them.
func (im *importer) commitLast(ctx context.Context, items []*Item) error {
	var r *remover
	if room := maxBatchItems - len(items); im.o.Delete && len(im.gone) <= room {
		r = &remover{importer: im, limit: room + 1}
		if err := r.removeAll(ctx); err != nil {
			return err
		}
		if len(r.batch) <= room {
			im.gone = nil
		} else {
			r = nil
		}
	}
	// Saying that the import has finished costs no commit of its own if nothing else follows.
	if len(im.gone) == 0 && len(im.blocked) == 0 && len(im.postponed) == 0 {
		im.recordExclusions()
		im.to.Ending(im.failureCount())
	}
	return im.commit(ctx, items, r)
}

// failureCount returns how many things have failed so far.
func (im *importer) failureCount() (n int64) {
	im.Update(func(r *transfer.Report) { n = r.Failed })
	return n
}

// commit writes a batch and reports the outcome. With a remover it also applies the
// pending removals.
func (im *importer) commit(ctx context.Context, items []*Item, r *remover) error {
	var nodes []Gone
	if r != nil {
		nodes = r.nodes()
	}
	if len(items)+len(nodes) == 0 {
		return nil
	}
	var gone func(string) bool
	if im.o.Delete {
		gone = im.isGone
	}
	if err := im.to.Commit(ctx, items, gone, nodes); err != nil {
		return err
	}
	entries := make(map[string][]fileindex.Entry)
	for _, item := range items {
		im.lastEntity = max(im.lastEntity, item.Revision)
		if item.inTheWay = item.Blocked; item.Blocked != 0 && !item.again {
			item.again = true
			im.blocked = append(im.blocked, item)
			continue
		}
		im.reportOutcome(item)
		if item.Err == nil {
			im.addIndexEntry(entries, item)
			im.rememberInode(item)
			delete(im.staged, item.path)
		}
	}
	if r != nil {
		r.report(nodes)
	}
	for path, of := range entries { // entries is empty if no index is written
		im.index.writer.Add(path, of)
	}
	return nil
}

// reportOutcome adds what became of an imported file or directory to the report.
func (im *importer) reportOutcome(item *Item) {
	if item.aside && item.Err == nil {
		return
	}
	change := transfer.Change{Path: item.path, Directory: item.Made != nil}
	switch {
	case item.Err != nil:
		im.fail(item.path, item.Err)
		if item.Made == nil {
			im.Done(transfer.Failed)
		}
		return
	case item.Made != nil:
		im.countDirectory(item)
	default:
		im.Done(item.Outcome)
	}
	if item.given && item.Outcome == transfer.Created {
		return // creating the destination itself is not reported as a change
	}
	switch item.Outcome {
	case transfer.Created:
		change.Action = transfer.ActionCreated
	case transfer.Updated:
		change.Action = transfer.ActionChanged
	case transfer.Moved:
		change.Action, change.From = transfer.ActionMoved, item.MovedFrom
		im.left[item.MovedFrom] = true
	default:
		return
	}
	im.Changed(change)
}
