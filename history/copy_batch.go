package history

import (
	"cmp"
	"iter"
	"strings"

	"github.com/stardustdb/stardust"
)

// CopyInBatch adds to a batch the edits that copy a file or directory, as [Copy] does. source is a tree of the batch's
// database, such as a snapshot's. If it is nil, the original is the node at from as the batch sees it. Each node is
// one edit of the batch. Exact and Revision do not apply.
//
// It returns the errors of Copy for the source, and CodeOtherKind if a file and a directory are in each other's way.
// After those it has added no edit. The batch's commit reports a target that is taken, or whose directory is missing.
func CopyInBatch(batch *stardust.Batch, source *stardust.Tree, from, to string, options *CopyOptions) error {
	o := *cmp.Or(options, new(CopyOptions))
	job := copyJob{to: absolute(to), isAtSourcePath: absolute(to) == absolute(from)}
	var top stardust.Record
	var err error
	if source == nil {
		top, err = batchTarget{batch}.Resolve(from)
		job.originals = originalsInBatch(batch, absolute(from))
	} else {
		pinned, unpin, errPin := source.Pin()
		defer unpin()
		top, err = pinned.Resolve(from)
		err, job.originals = cmp.Or(errPin, err), walkOriginals(pinned, top.Entity)
	}
	if err := cmp.Or(err, o.checkTarget(top.Kind, job.to)); err != nil {
		return err
	}
	c := copier{now: batchTarget{batch}, options: o, report: new(CopyReport), pending: make(map[string]stardust.Record)}
	c.editor = &editor{isForBatch: true, committed: make(map[int]func(stardust.Record))}
	err = c.walk(&job, true)
	if err := cmp.Or(err, cmp.Or(c.report.Conflicts...)); err != nil {
		return err
	}
	return c.addTo(batch)
}

// batchTarget is the tree as a batch sees it.
type batchTarget struct{ batch *stardust.Batch }

func (t batchTarget) Resolve(path string) (stardust.Record, error) {
	info, err := t.batch.Stat(path)
	return info.Record, err
}

func (t batchTarget) PathAttributes(path string) (*stardust.Document, error) {
	return t.batch.Attributes(path)
}

// originalsInBatch yields the node at an absolute path and its contents, as a batch sees them.
func originalsInBatch(batch *stardust.Batch, top string) iter.Seq2[original, error] {
	at := func(path string, r stardust.Record) original {
		relative := strings.TrimPrefix(strings.TrimPrefix(path, top), "/")
		return original{stardust.Entry{Path: relative, Record: r}, func(linked bool) (*stardust.Document, error) {
			return batch.AttributesToCopy(path, linked)
		}}
	}
	return func(yield func(original, error) bool) {
		if top == "" && !yield(at("", stardust.Record{Kind: stardust.KindDirectory}), nil) { // Find omits the root
			return
		}
		for match, err := range batch.Find(top, nil, &stardust.FindOptions{OmitAttributes: true}) {
			if !yield(at(match.Path, match.Record), err) {
				return
			}
		}
	}
}
