package importer

import (
	"context"

	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/fileindex"
)

// Limits on one commit of an import.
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
	// batchBytes bounds the content that becomes durable with a commit.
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
	content, metadata int64 // in bytes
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

// commitBatches commits the items from the walk and the workers, many at a time. When the
// caller cancels, items already received are still committed, so that the next import
// has less to do.
func (im *importer) commitBatches(ctx, caller context.Context) error {
	var next nextCommit
	last, stop := im.to.Outlast(caller)
	defer stop()
	for {
		item, ok := <-im.stored
		if ok {
			next.add(item)
		}
		if !ok && caller.Err() != nil {
			ctx = last
		}
		if !ok || item.endsBatch || im.isBatchFull(&next) {
			if err := im.commitLast(ctx, next.items, !ok && caller.Err() == nil); err != nil {
				return err
			}
			next = nextCommit{}
		}
		if !ok {
			return caller.Err()
		}
	}
}

// commitLast commits a batch. If it is the last one and the import has few removals,
// they join the same commit.
func (im *importer) commitLast(ctx context.Context, items []*Item, last bool) error {
	// Saying that the import has finished costs no commit of its own if nothing else follows.
	ends := last && len(im.late) == 0 && len(im.blocked) == 0 && len(im.postponed) == 0 && im.o.Message == ""
	if ends {
		im.recordExclusions()
	}
	if ends && !im.o.Delete {
		im.to.Ending(im.failureCount())
	}
	if !last || !im.o.Delete || len(im.late) > 0 || len(im.gone) > batchItems {
		return im.commit(ctx, items, nil)
	}
	r := remover{importer: im, limit: batchItems}
	if err := r.removeAll(ctx); err != nil {
		return err
	}
	if len(r.batch) > batchItems {
		return im.commit(ctx, items, nil)
	}
	if im.gone = nil; ends {
		im.to.Ending(im.failureCount())
	}
	return im.commit(ctx, items, &r)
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
