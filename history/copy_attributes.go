package history

import (
	"cmp"
	"context"
	"maps"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/nodes"
)

// attributesOfCopy returns the attributes to write with the copy of a node. there is the node that has the copy's path.
func (c *copier) attributesOfCopy(job *copyJob, node *sourceNode, at string, there *stardust.Record) (*stardust.Document, error) {
	document, err := node.attributes(job.isAtSourcePath)
	isNew := there.Kind == "" || c.pending[at].Kind != ""
	guard, kind := c.options.Guard, node.Record.Kind
	if isNew && guard == nil {
		return document, err
	}
	write, err := reads.Written(document, err) // a nil value is written as null, which removes the attribute
	if err != nil {
		return nil, err
	}
	if isNew {
		return c.withLastProtectedValues(&node.Record, write)
	}
	present, err := reads.Written(c.now.Attributes(at))
	if err != nil {
		return nil, err
	}
	c.keepOrRemoveAddedAttributes(job, write, present)
	if guard != nil {
		origin := attributes.MergeContent(there.Digest, node.Record.Digest, there.Digest)
		allowed, _ := withoutProtected(attributes.Merge{Base: present, Wanted: write.WithoutNulls(), Present: present}, guard, kind).Result(origin) // only one side has changes
		for name := range write {
			write[name] = allowed[name]
		}
	}
	return documentOf(write)
}

// keepOrRemoveAddedAttributes amends the attributes to write, so that they keep or remove the present ones that the source lacks.
func (c *copier) keepOrRemoveAddedAttributes(job *copyJob, write, present attributes.Set) {
	removes := c.options.Exact
	for name := range present {
		if removes && write[name] == nil && attributes.IsOfProgram(name) {
			write[name] = nil
		}
	}
	if !removes && job.isAtSourcePath && attributes.MembersOf(write[attributes.NameTags]) == nil {
		delete(write, attributes.NameTags)
	}
}

// withLastProtectedValues returns the attributes of a new copy. The user attributes that the guard
// protects keep their values from the last version of the original. Otherwise a caller could change
// them by removing a file and restoring it.
func (c *copier) withLastProtectedValues(node *stardust.Record, write attributes.Set) (*stardust.Document, error) {
	last, errLast := c.lastAttributes(node)
	result := maps.Clone(write)
	for _, name := range attributes.NamesIn(write, last) {
		if attributes.IsOfProgram(name) && !c.options.Guard.MayChange(node.Kind, name) {
			result[name] = last[name]
		}
	}
	document, err := documentOf(result)
	return document, cmp.Or(errLast, err)
}

// lastAttributes returns the attributes that a node has in the tree now, or had when it was removed.
func lastAttributes(ctx context.Context, db *stardust.DB, now stardust.Tree, entity int64) (attributes.Set, error) {
	present, err := readWrittenAttributes(now, entity)
	if !reads.IsAbsent(err) {
		return present, err
	}
	return readConsistently(ctx, db, func() (attributes.Set, error) {
		versions, err := nodes.History(now, entity)
		if err != nil {
			return nil, err
		}
		then, err := db.KeptFrom(versions[len(versions)-1].Revision)
		if err != nil {
			return nil, err
		}
		return readWrittenAttributes(then.Tree().WithContext(ctx), entity)
	})
}
