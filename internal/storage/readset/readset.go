// Package readset says what a batch has read, in the form that its commit notes. A replay checks that
// against another replica.
package readset

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
)

// The attributes of the root in which a commit notes a [Set].
const (
	// NodesAnnotation has the Nodes. Every commit whose changes belong together has it.
	NodesAnnotation = "stardust/batch"
	// Annotation has the rest. Every batch that has read more than it changes has it, so one outlasts a forget of several.
	Annotation = "stardust/reads"
)

// Set is what a batch depends on.
type Set struct {
	// Nodes are the entities that it has read or required, with the directories on the way to those that it has read.
	Nodes []int64 `json:"-"`
	// Listed are the directories whose children it has read.
	Listed []int64 `json:"listed,omitempty"`
	Absent []Name  `json:"absent,omitempty"`
	// Everything says that it has read too much to note.
	Everything bool `json:"everything,omitempty"`
	// OmitsImplied, in a carried set, keeps the commit from noting the reads that its changes imply: that a name which
	// it takes was free, and what a directory held which it removes. A replay then treats those changes as plain edits.
	OmitsImplied bool `json:"-"`
}

// Add makes the set depend on another one too.
func (s *Set) Add(other *Set) {
	s.Nodes = append(s.Nodes, other.Nodes...)
	s.Listed = append(s.Listed, other.Listed...)
	s.Absent = append(s.Absent, other.Absent...)
	s.Everything = s.Everything || other.Everything
}

// Name is a name in a directory. It has only a hash of the name, which a purge need not erase.
type Name struct {
	Parent int64  `json:"parent"`
	Hash   uint32 `json:"hash"`
}

// NewName returns that of a name.
func NewName(parent int64, name string) Name {
	sum := sha256.Sum256([]byte(name))
	return Name{parent, binary.BigEndian.Uint32(sum[:])}
}

// Compare orders names by directory and hash.
func (n Name) Compare(other Name) int {
	return cmp.Or(cmp.Compare(n.Parent, other.Parent), cmp.Compare(n.Hash, other.Hash))
}

type carriedKey struct{}

// Carry returns a context whose batches note a set besides their own. The set may be filled in until they commit.
func Carry(ctx context.Context, s *Set) context.Context {
	return context.WithValue(ctx, carriedKey{}, s)
}

// Carried returns what Carry has given a context, or nil.
func Carried(ctx context.Context) *Set {
	s, _ := ctx.Value(carriedKey{}).(*Set)
	return s
}
