package history

import (
	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
)

// nodeState is a node on one side of a merge. It is zero where there is no node.
type nodeState struct {
	node       *stardust.Record
	attributes attributeMap
}

// content returns a value that identifies the node's content. A symbolic link differs from a file
// with the same bytes.
func (s nodeState) content() string {
	if s.node == nil {
		return ""
	}
	return s.node.Digest.String() + string(membersOf(s.attributes[AttributeFile])["type"])
}

// nonContentAttributes returns the attributes, and the members of reserved ones, that do not merely describe the content.
func (s nodeState) nonContentAttributes() attributeMap {
	some := explicitAttributes(s.attributes)
	for _, name := range attributes.SharedNames() {
		for member, value := range membersOf(s.attributes[name]) {
			if !attributes.DescribesContent(name, member) {
				some[name+"/"+member] = value
			}
		}
	}
	return some
}

func (s nodeState) isLike(other nodeState) bool {
	return s.content() == other.content() && equalAttributes(s.nonContentAttributes(), other.nonContentAttributes())
}

// fields returns all that isLike compares, by name. The name of the content is empty.
func (s nodeState) fields() map[string]string {
	fields := map[string]string{"": s.content()}
	for name, value := range s.nonContentAttributes() {
		fields[name] = string(value)
	}
	return fields
}

// stateIn returns the state of a node of a tree, as a copy would get it. node may be nil.
func (r *readErrorKeeper) stateIn(tree stardust.Tree, node *stardust.Record) nodeState {
	if node == nil {
		return nodeState{}
	}
	return nodeState{node, r.attributes(tree.AttributesToCopy(node.Entity, false))}
}

// stateAt returns the state of the node that a side has at a relative path.
func (r *readErrorKeeper) stateAt(s side, at string) nodeState {
	return r.stateIn(s.tree, r.nodeOrNil(s.tree.Resolve(s.path+at)))
}
