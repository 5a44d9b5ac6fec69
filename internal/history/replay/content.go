package replay

import (
	"maps"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/nodes"
)

// uploadContent publishes the content that the target lacks.
func (s *commitStep) uploadContent() {
	var needing []*change
	var digests []stardust.Digest
	for _, c := range s.changes {
		isNew := c.after != nil && c.after.Kind == stardust.KindFile && c.now == nil
		needed := isNew || c.isRewritten() || c.isRejoined && c.after.Kind == stardust.KindFile
		if needed && c.leftOut == "" {
			needing, digests = append(needing, c), append(digests, c.after.Digest)
		}
	}
	expired, err := Payloads(s.ctx, s.from, s.to, digests)
	for _, c := range needing {
		if expired[c.after.Digest] {
			c.leftOut = ReasonExpired
		}
	}
	s.Fail(err)
	if s.adjust != nil && slices.ContainsFunc(needing, func(c *change) bool { return c.leftOut != "" }) { // a Stepper commits no step in part
		s.Fail(&stardust.Error{Status: stardust.StatusNotFound, Code: stardust.CodeForgotten, Op: "replay", Message: "some content has expired"})
	}
}

// updateNodes gives the nodes that the target had their new content and attributes.
func (s *commitStep) updateNodes() {
	for _, c := range s.changes {
		if c.after != nil && c.now != nil && !c.made && c.leftOut == "" && !c.isSetAside {
			s.updateNode(c)
			s.commitPart()
		}
	}
}

func (s *commitStep) updateNode(c *change) {
	committed := func(node *stardust.Record) attributes.Set {
		return s.Attributes(nodes.Attributes(s.target.Tree, s.target.committedEntity(node)))
	}
	stored := committed(c.now)
	present := stored
	if c.replaced != nil {
		present = committed(c.replaced)
	}
	merged := s.mergeAttributes(c, present)
	digest := c.now.Digest
	if c.bringsContent() {
		digest = c.after.Digest
	}
	if s.Err != nil || digest == c.now.Digest && c.replaced == nil && merged.Equal(stored) {
		return
	}
	for name := range stored {
		_, stays := merged[name]
		if !stays {
			merged[name] = nil // which removes the attribute
		}
	}
	document, err := stardust.Parse(merged.JSON(), stardust.JSON)
	s.Fail(err)
	path := s.target.path(reads.SlotOf(c.now))
	if c.now.Kind == stardust.KindDirectory {
		s.Fail(s.target.batchForEdit().Mkdir(path, &stardust.MkdirOptions{Attributes: document}))
	} else {
		s.Fail(s.target.batchForEdit().PutPublished(path, digest, &stardust.PutOptions{Attributes: document}))
	}
}

// mergeAttributes returns the attributes that a node of the target has after a change, and records the clashes.
//
// Each attribute that the source's commit has changed is decided by its common, the target's own and the source's
// value. The values before the commit would not do: if both sides gave one label and the source takes its own back,
// the target's would go too.
func (s *commitStep) mergeAttributes(c *change, present attributes.Set) attributes.Set {
	before, after := s.attributesOf(c.beforeIn, c.before), s.attributesOf(s.after, c.after)
	m := attributes.Merge{Base: before, Wanted: after, Present: maps.Clone(present), Descends: true}
	c.mergedAttributes = attributes.DifferingNames(before, after)
	if c.isRejoined {
		c.mergedAttributes = attributes.NamesIn(before, after, present)
	}
	if c.theirs.now != nil && s.adjust == nil {
		common, theirs := s.attributesOf(s.base, c.theirs.was), s.attributesOf(s.theirs, c.theirs.now)
		for _, name := range c.mergedAttributes {
			m.Base.Put(name, common[name])
			m.Present.Put(name, theirs[name])
		}
	}
	content := attributes.CommonContent
	switch {
	case c.theirs.rewritten, c.theirs.made && c.after.Kind == stardust.KindFile:
		content = attributes.PresentContent
	case c.bringsContent():
		content = attributes.WantedContent
	}
	merged, clashes := m.Result(content)
	for _, name := range clashes {
		// Two machines give a node that both have made their own owner and mode.
		if name != attributes.NameFile || c.before != nil && !c.isMadeByBoth {
			c.clashes = append(c.clashes, Conflict{Attribute: name, Value: string(after[name]), OtherValue: string(m.Present[name])})
		}
	}
	return merged
}

// leaveOutAttributes records a clash for each setting that a change gives a node which stays as the target has it.
func (s *commitStep) leaveOutAttributes(c *change) {
	before, after := s.attributesOf(c.beforeIn, c.before), s.attributesOf(s.after, c.after)
	var present attributes.Set
	if c.now != nil {
		present = s.Attributes(nodes.Attributes(s.target.Tree, s.target.committedEntity(c.now)))
	}
	c.mergedAttributes = attributes.DifferingNames(before, after)
	for _, name := range c.mergedAttributes {
		settings := func(all attributes.Set) attributes.Set {
			return attributes.Set{name: all[name]}.WithoutNulls().Settings()
		}
		isAsInCommon := c.now == nil && settings(after).Equal(settings(s.attributesOf(s.base, c.common)))
		if !settings(after).Equal(settings(before)) && !settings(after).Equal(settings(present)) && !isAsInCommon {
			c.clashes = append(c.clashes, Conflict{Attribute: name, Value: string(after[name]), OtherValue: string(present[name])})
		}
	}
}

// attributesOf returns the attributes that were written to a node, which may be nil. The set is never nil.
func (r *replayer) attributesOf(tree stardust.Tree, node *stardust.Record) attributes.Set {
	if node == nil {
		return make(attributes.Set)
	}
	return r.Attributes(nodes.Attributes(tree, node.Entity))
}
