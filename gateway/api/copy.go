package api

import (
	"context"
	"errors"
	"path"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/grant"
)

func (h *Handler) copy(ctx context.Context, in *CopyRequest) (record stardust.Record, err error) {
	if err := mayWrite(ctx); err != nil {
		return record, err
	}
	past, err := h.view(ctx, in.At)
	if err != nil {
		return record, err
	}
	from, err := past.Tree().Resolve(grant.From(ctx).Path(in.From))
	if err != nil {
		return record, err
	}
	if from.Entity == 0 {
		return record, badRequest("from: the root cannot be copied")
	}
	tree := h.now(ctx)
	parent, name, err := destination(ctx, tree, in.To)
	if err != nil {
		return record, err
	}
	attributes, err := past.Tree().AttributesToCopy(from.Entity, in.From == in.To)
	if err != nil {
		return record, err
	}
	if in.Replace && from.Kind == stardust.KindFile {
		// Replace whatever file exists by then, if any.
		return tree.PutPublished(grant.From(ctx).Path(in.To), from.Digest, &stardust.PutOptions{Attributes: attributes})
	}
	c := copier{past: past.Tree(), tree: tree, restores: in.From == in.To, made: make(map[string]int64), positions: make(map[string]int)}
	return c.copy(ctx, from, parent.Entity, name)
}

// copier makes a copy of a node and what is beneath it, with their
// attributes: in one commit, or in several when there are more nodes than one may make.
type copier struct {
	past, tree stardust.Tree
	restores   bool            // the copy takes the place that the node had
	top        stardust.Record // of the copy, once it is there
	nodes      []stardust.NewNode
	made       map[string]int64 // directories that are there, by path
	positions  map[string]int   // and those among nodes
}

func (c *copier) copy(ctx context.Context, from stardust.Record, parent int64, name string) (stardust.Record, error) {
	err := c.walk(from.Entity, parent, name)
	if err == nil {
		err = c.create()
	}
	if err != nil && c.top.Entity != 0 {
		// Part of a copy is of no use, even when the client has gone.
		err = errors.Join(err, c.tree.WithContext(context.WithoutCancel(ctx)).RemoveAll(c.top.Entity))
	}
	return c.top, err
}

func (c *copier) walk(from, parent int64, name string) error {
	for entry, err := range c.past.Walk(from) {
		if err != nil {
			return err
		}
		attributes, err := c.past.AttributesToCopy(entry.Record.Entity, c.restores)
		if err != nil {
			return err
		}
		if len(c.nodes) == stardust.MaxNodes {
			if err := c.create(); err != nil {
				return err
			}
		}
		node := stardust.NewNode{Name: entry.Record.Name, Attributes: attributes}
		if entry.Path == "" {
			node.Name, node.Parent = name, parent
		} else if dir := directoryOf(entry.Path); c.positions[dir] > 0 {
			node.Under = c.positions[dir]
		} else {
			node.Parent = c.made[dir]
		}
		if entry.Record.Kind == stardust.KindFile {
			node.Digest = &entry.Record.Digest
		} else {
			c.positions[entry.Path] = len(c.nodes) + 1
		}
		c.nodes = append(c.nodes, node)
	}
	return nil
}

// create commits the nodes that are waiting. A name that is taken is refused.
func (c *copier) create() error {
	records, err := c.tree.Create(c.nodes...)
	if err != nil {
		return err
	}
	if c.top.Entity == 0 {
		c.top = records[0]
	}
	for path, position := range c.positions {
		c.made[path] = records[position-1].Entity
	}
	clear(c.positions)
	c.nodes = c.nodes[:0]
	return nil
}

// directoryOf returns the path of the directory that a path is in, "" for the top.
func directoryOf(name string) string {
	if dir := path.Dir(name); dir != "." {
		return dir
	}
	return ""
}

func isNotFound(err error) bool { return errors.Is(err, stardust.StatusNotFound) }
