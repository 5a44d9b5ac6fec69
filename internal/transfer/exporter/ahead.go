package exporter

import (
	"context"
	"iter"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/transfer"
)

// ExpectFunc tells a source whose content lies far away which files will be read next, in their order.
// It may set their Coming, and does not wait for content.
type ExpectFunc func(files []*Node)

// Coming is content on its way. Later content may wait for its room until it is released.
type Coming interface {
	// Release says that the content was read, or will not be. It may be called again.
	Release()
}

func (n *Node) release() {
	if n.Coming != nil {
		n.Coming.Release()
	}
}

// prefetchGroupSize is how many nodes are announced together for prefetching. The walk runs up to
// twice as many nodes ahead of the export.
const prefetchGroupSize = 8192

// walkResult is one result of a walk: a node or an error.
type walkResult struct {
	node Node
	err  error
}

// withPrefetch returns a walk that announces the files whose content is needed before it yields them. The
// caller releases each node. Without a function, it is the walk itself.
func (expect ExpectFunc) withPrefetch(walk iter.Seq2[Node, error], needed func(*Node) bool) iter.Seq2[Node, error] {
	if expect == nil {
		return walk
	}
	return func(yield func(Node, error) bool) {
		var queue []*walkResult
		var files []*Node
		walked := 0
		for node, err := range walk {
			next := &walkResult{node, err}
			queue = append(queue, next)
			if err == nil && node.File && node.Size > 0 && needed(&next.node) {
				files = append(files, &next.node)
			}
			walked++
			if walked%prefetchGroupSize == 0 {
				expect(files)
				files = nil
			}
			if len(queue) < 2*prefetchGroupSize {
				continue
			}
			if !yield(queue[0].node, queue[0].err) {
				return
			}
			queue[0], queue = nil, queue[1:]
		}
		expect(files)
		for _, next := range queue {
			if !yield(next.node, next.err) {
				return
			}
		}
	}
}

// PrefetchFunc loads the content of some files into a cache, and returns how many of the first it has covered, at least one.
// Unlike an [ExpectFunc] it holds no memory afterwards, so it suits an archive whose reader may stall.
type PrefetchFunc func(contents []digest.Digest) int

// cachedGroupSize is the most nodes that a PrefetchFunc gets together.
const cachedGroupSize = 2048

// inGroups returns a walk that loads the content of nodes before it yields them. Without a function, it is the walk itself.
func (prefetch PrefetchFunc) inGroups(walk iter.Seq2[Node, error]) iter.Seq2[Node, error] {
	if prefetch == nil {
		return walk
	}
	return func(yield func(Node, error) bool) {
		var group []walkResult
		var contents []digest.Digest
		flush := func() bool {
			loaded := 0
			for i := range group {
				if i == loaded {
					loaded += prefetch(contents[i:])
				}
				if !yield(group[i].node, group[i].err) {
					return false
				}
			}
			group, contents = group[:0], contents[:0]
			return true
		}
		for node, err := range walk {
			group, contents = append(group, walkResult{node, err}), append(contents, node.Digest)
			if len(group) == cachedGroupSize && !flush() {
				return
			}
		}
		flush()
	}
}

// firstHardLinkFilter returns a filter for the files of a walk that accepts each hard-linked file only under its first name.
func firstHardLinkFilter(preserve transfer.Preserve) func(*Node) bool {
	seen := make(map[hardLinkKey]bool)
	return func(node *Node) bool {
		group, linked := hardLinkKeyOf(node)
		if !linked || !preserve.HardLinks {
			return true
		}
		first := !seen[group]
		seen[group] = true
		return first
	}
}

// minReadBackSize is the size from which an existing local file is offered as a source of chunks
// for other files.
const minReadBackSize = 256 << 10

// shouldPrefetch reports whether to announce a file for prefetching: the file will probably be
// written, or exists locally and may have chunks of other files. So a second export downloads only
// what the first has left out. It sets Old, New and Present. A wrong guess only costs time.
func (ex *exporter) shouldPrefetch(ctx context.Context, node *Node) bool {
	if ex.local != nil {
		node.New = &exportedFileReader{root: ex.local, path: node.Path}
	}
	switch {
	case node.Attributes.Type == attributes.Symlink: // a link's target is always read, to compare it
		return true
	case ex.Options.DryRun, ex.madeTop:
		return ex.madeTop
	}
	info, err := ex.local.Lstat(node.Path)
	if err != nil {
		return true
	}
	same := info.Size() == node.Size && info.ModTime().Equal(node.Attributes.MTime)
	if !same && ex.replace {
		same, _ = sameContent(ctx, ex.local, &Node{Name: node.Path, Size: node.Size, Digest: node.Digest}, info)
	}
	node.Present = same
	if ex.replace {
		node.Old = &exportedFileReader{root: ex.local, path: node.Path}
	}
	if same {
		return node.Size >= minReadBackSize
	}
	return ex.replace
}
