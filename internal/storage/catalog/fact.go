package catalog

import (
	"bytes"
	"time"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// The attributes that the objects plugin keeps on the entities of the tree.
const (
	AttributeParent = "stardust/object/parent"
	AttributeName   = "stardust/object/name"
	AttributeDigest = "stardust/object/digest"
)

// ValueKind says what a fact's value is.
type ValueKind byte

const (
	// Retracted is no value: the entity no longer has the attribute.
	Retracted ValueKind = iota
	// Int is an int64, such as a parent's entity.
	Int
	// Text is UTF-8, such as a name.
	Text
	// DigestValue is a SHA-256.
	DigestValue
	// JSON is any JSON value in its compact form.
	JSON
)

// Value is the value of a fact.
type Value struct {
	Kind   ValueKind
	Int    int64
	Bytes  []byte // Text and JSON
	Digest digest.Digest
}

// Equal reports whether two values are the same.
func (v *Value) Equal(other *Value) bool {
	return v.Kind == other.Kind && v.Int == other.Int && v.Digest == other.Digest && bytes.Equal(v.Bytes, other.Bytes)
}

// Fact says that an entity has a value of an attribute from its transaction on.
type Fact struct {
	Entity    int64
	Attribute string
	Value     Value
}

// Transaction is what one commit writes. Facts of one entity are adjacent.
type Transaction struct {
	ID    int64
	Time  time.Time // retention goes by it; the log is ordered by ID
	Facts []Fact
}

// Int64 makes a fact with an integer value.
func Int64(entity int64, attribute string, v int64) Fact {
	return Fact{entity, attribute, Value{Kind: Int, Int: v}}
}

// String makes a fact with a text value.
func String(entity int64, attribute, v string) Fact {
	return Fact{entity, attribute, Value{Kind: Text, Bytes: []byte(v)}}
}

// Digest makes a fact with a digest value.
func Digest(entity int64, attribute string, v digest.Digest) Fact {
	return Fact{entity, attribute, Value{Kind: DigestValue, Digest: v}}
}

// Raw makes a fact whose value is compact JSON.
func Raw(entity int64, attribute string, json []byte) Fact {
	return Fact{entity, attribute, Value{Kind: JSON, Bytes: json}}
}

// Retract makes a fact that removes an attribute.
func Retract(entity int64, attribute string) Fact {
	return Fact{entity, attribute, Value{}}
}

// AppendNodeChange appends the facts that turn one version of a node into the next; a
// version that does not exist has no entity.
func AppendNodeChange(facts []Fact, before, now *Node) []Fact {
	fresh := before.Entity == 0
	if fresh || before.Parent != now.Parent {
		facts = append(facts, Int64(now.Entity, AttributeParent, now.Parent))
	}
	if fresh || before.Name != now.Name {
		facts = append(facts, String(now.Entity, AttributeName, now.Name))
	}
	if now.File && (fresh || before.Digest != now.Digest) {
		facts = append(facts, Digest(now.Entity, AttributeDigest, now.Digest))
	}
	return facts
}

// NodeRemoval returns the facts that end a node, without those of its other attributes.
func NodeRemoval(n *Node) []Fact {
	facts := []Fact{Retract(n.Entity, AttributeParent), Retract(n.Entity, AttributeName)}
	if n.File {
		facts = append(facts, Retract(n.Entity, AttributeDigest))
	}
	return facts
}
