package reads

import (
	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/nodes"
)

// State is a node with its attributes. It is zero where there is no node.
type State struct {
	Node       *stardust.Record
	Attributes attributes.Set
}

// StateToCopy returns the state that a copy of a tree's node would get. node may be nil.
func (k *Keeper) StateToCopy(tree stardust.Tree, node *stardust.Record) State {
	if node == nil {
		return State{}
	}
	return State{node, k.Attributes(nodes.AttributesToCopy(tree, node.Entity, false))}
}

// Content returns a value that identifies the node's content. A symbolic link differs from a file with the same bytes.
func (s State) Content() string {
	if s.Node == nil {
		return ""
	}
	return s.Node.Digest.String() + string(attributes.MembersOf(s.Attributes[attributes.NameFile])["type"])
}

// IsLike reports whether two states differ in no more than what describes their content, such as a time.
func (s State) IsLike(other State) bool {
	return s.Content() == other.Content() && s.Attributes.Settings().Equal(other.Attributes.Settings())
}

// Fields returns all that IsLike compares, by name. The name of the content is empty.
func (s State) Fields() map[string]string {
	fields := map[string]string{"": s.Content()}
	for name, value := range s.Attributes.Settings() {
		fields[name] = string(value)
	}
	return fields
}
