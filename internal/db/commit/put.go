package commit

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Check returns the refusal that a Put would get in the state that v shows, regardless of its content, or nil.
func (e *Edit) Check(v *catalog.Lookup) error {
	_, _, err := e.resolvePut(v)
	return err
}

// resolvePut resolves the target of a Put, checks the edit's preconditions, and reports whether the file exists.
func (e *Edit) resolvePut(v tree.Nodes) (at tree.Prefix, there bool, err error) {
	t := &e.At
	at, there, err = t.find(v)
	switch {
	case err != nil:
	case there && e.New && (at.Node.File || !t.ByPath):
		err = t.errNameTaken(&at.Node)
	case there && !at.Node.File:
		err = t.errWrongKind(&at.Node)
	case !there && e.Expected != 0:
		err = tree.Absent(t.Path, t.Names, at.Depth)
	case !there:
		err = e.checkParents(at)
	}
	return at, there, e.checkExpected(&at.Node, err)
}

// checkParents refuses to create a node if more parent directories are missing than the edit may create.
func (e *Edit) checkParents(at tree.Prefix) error {
	switch missing := len(e.At.Names) - 1 - at.Depth; {
	case missing > 0 && (e.MaxParents == 0 || at.Depth < e.ExistingParents):
		return tree.Absent(e.At.Path, e.At.Names, at.Depth)
	case missing > e.MaxParents:
		return e.At.refusalError(tree.Invalid, fmt.Sprintf("%d directories are missing, at most %d fit in one commit", missing, e.MaxParents))
	}
	return nil
}

func (p *Plan) put(e *Edit) (catalog.Node, error) {
	at, there, err := e.resolvePut(p.state())
	if err != nil {
		return at.Node, err
	}
	size, err := p.contentSize(e)
	if err != nil {
		return at.Node, err
	}
	if e.At.ByPath && !e.Copied {
		p.putPaths = append(p.putPaths, e.At.Names)
	}
	if !there {
		return p.create(e, at, catalog.Node{File: true, Digest: e.Digest, Size: size})
	}
	n, changes := at.Node, at.Node.Digest != e.Digest
	if changes {
		n.Digest, n.Size = e.Digest, size
		if err := p.setContent(n.Entity, e.Digest, e.Changes, e.File != nil); err != nil {
			return n, err
		}
	}
	if _, err := p.updateMetadata(n.Entity, e.File, e.Speaks, changes); err != nil {
		return n, err
	}
	return n, p.setAttributes(n.Entity, e.Changes, replaceValue)
}

// contentSize returns the size of a Put's content. It refuses content that is neither published already nor
// published by this write.
func (p *Plan) contentSize(e *Edit) (int64, error) {
	if e.Brings && p.overlay != nil {
		p.overlay.newContentSizes[e.Digest] = e.Size
	}
	if e.Brings {
		return e.Size, nil
	}
	if p.overlay != nil {
		size, brought := p.overlay.newContentSizes[e.Digest]
		if brought {
			return size, nil
		}
	}
	payload, err := tree.Payload(&p.tx.View, "digest", e.Digest)
	return payload.Size, err
}

func (p *Plan) mkdir(e *Edit) (catalog.Node, error) {
	t := &e.At
	at, there, err := t.find(p.state())
	switch n := at.Node; {
	case err != nil:
		return n, err
	case !there:
		if err := e.checkParents(at); err != nil {
			return n, err
		}
		if e.New {
			p.recordAbsent(n.Entity, t.Names[at.Depth])
		}
		return p.create(e, at, catalog.Node{})
	case n.File && t.ByPath:
		return n, t.refusalError(tree.OtherKind, "is a file, not a directory")
	case e.New:
		return n, t.errNameTaken(&n)
	case n.Entity == catalog.Root && len(e.Changes) > 0:
		return n, t.refusalError(tree.Invalid, "the root has no attributes")
	}
	return at.Node, p.setAttributes(at.Node.Entity, e.Changes, replaceValue)
}

// create plans an edit's new node, and any missing parent directories. from is the part of the target that already
// exists.
func (p *Plan) create(e *Edit, from tree.Prefix, n catalog.Node) (catalog.Node, error) {
	n.Parent, n.Name = from.Node.Entity, e.At.name()
	for _, name := range e.At.Names[from.Depth : len(e.At.Names)-1] {
		directory := catalog.Node{Parent: n.Parent, Name: name}
		p.makeNode(&directory)
		n.Parent = directory.Entity
	}
	p.makeNode(&n)
	if e.File != nil {
		p.add(catalog.JSONFact(n.Entity, attributes.NameFile, e.File))
	}
	return n, p.changeAttributes(n.Entity, nil, e.Changes, replaceValue)
}

// makeNode allocates an entity for n, and adds the facts that create the node.
func (p *Plan) makeNode(n *catalog.Node) {
	n.Entity = p.newEntity()
	p.facts = catalog.AppendNodeChange(p.facts, &catalog.Node{}, n)
}

// setContent plans a file's new content, for every kind of write. It also removes the attribute members that
// described the old content, except in the attributes that the same write sets, which given lists. setsMetadata is
// true if the write sets attributes.NameFile.
func (p *Plan) setContent(entity int64, d digest.Digest, given []Change, setsMetadata bool) error {
	p.add(catalog.DigestFact(entity, catalog.AttributeDigest, d))
	hasAttributes := false // most files have no attributes, and can skip the queries below
	err := p.state().Attributes(entity, func(string, []byte) bool {
		hasAttributes = true
		return false
	})
	if err == nil && !hasAttributes { // an error here matters only if the queries below fail too
		return nil
	}
	outdated, err := p.staleContentPatches(entity, given)
	if err != nil {
		return err
	}
	if err := p.setAttributes(entity, outdated, mergePatch); err != nil {
		return err
	}
	if setsMetadata || hasChange(given, attributes.NameFile) {
		return nil
	}
	old, err := p.state().Attribute(entity, attributes.NameFile)
	if err != nil || old == nil {
		return err
	}
	// The file is not a link any more, and its old modification time would hide the change from programs that
	// compare times.
	_, err = p.updateMetadata(entity, []byte("{}"), attributes.MemberType|attributes.MemberMTime|attributes.MemberLink, true)
	return err
}

// staleContentPatches returns the merge patches that remove the attribute members with which HTTP clients decoded
// and verified the old content. It skips the attributes in given.
func (p *Plan) staleContentPatches(entity int64, given []Change) (patches []Change, err error) {
	for _, of := range attributes.OfContent() {
		if hasChange(given, of.Attribute) {
			continue
		}
		old, err := p.state().Attribute(entity, of.Attribute)
		if err != nil {
			return nil, err
		}
		if !bytes.HasPrefix(old, []byte("{")) {
			continue
		}
		if of.Attribute == attributes.NameMetadata {
			etag, err := p.state().Attribute(entity, attributes.NameETag)
			if err != nil {
				return nil, err
			}
			// S3 clients store times and checksums under their own names, so all user metadata is removed, as S3
			// does.
			if attributes.WrittenOverS3(etag) {
				patches = append(patches, Change{Name: of.Attribute})
				continue
			}
		}
		nulls := make([]dust.Member, len(of.Members))
		for i, name := range of.Members {
			nulls[i].Name = name
		}
		patches = append(patches, Change{Name: of.Attribute, Value: dust.NewObject(nulls...)})
	}
	return patches, nil
}

// hasChange reports whether changes contains a change of the named attribute.
func hasChange(changes []Change, name string) bool {
	return slices.ContainsFunc(changes, func(c Change) bool { return c.Name == name })
}
