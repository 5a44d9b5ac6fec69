// Package request reads the members of documents that callers send. Its one noun is
// the [Request], which one goroutine uses.
package request

import (
	"fmt"
	"slices"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Request takes the members of an object one by one and remembers the first error, with its position in the
// request. Members are taken by name; End reports the members that nobody took.
type Request struct {
	position string
	value    dust.Value
	taken    []string
	// missing is the first required member that is not there. An unknown member,
	// which may be a misspelling of it, is named instead.
	missing string
	err     error
}

// New returns a Request that reads an object. position says where the object is within the whole request, such as
// "nodes[3]"; it is empty at the top level.
func New(position string, object dust.Value) *Request {
	return &Request{position: position, value: object}
}

// Err returns the first thing that was wrong, as a [tree.RefusedError], or nil.
func (r *Request) Err() error { return r.err }

// Value returns the whole object, for a caller that reads its members in another way.
func (r *Request) Value() dust.Value { return r.value }

// Fail records an error, unless one is recorded already.
func (r *Request) Fail(format string, args ...any) {
	if r.err == nil {
		r.err = tree.Refuse(tree.Invalid, "%s", r.name(fmt.Sprintf(format, args...)))
	}
}

// name prefixes a message about a member with the object's position.
func (r *Request) name(s string) string {
	if r.position == "" {
		return s
	}
	return r.position + "." + s
}

// Adopt takes over the error of a nested request.
func (r *Request) Adopt(nested *Request) {
	if r.err == nil {
		r.err = nested.err
	}
}

func (r *Request) member(name string) (dust.Value, bool) {
	v, ok := r.value.Member(name)
	if ok {
		r.taken = append(r.taken, name)
	}
	return v, ok
}

// Object takes a member that is an object.
func (r *Request) Object(name string) (*Request, bool) {
	v, ok := r.member(name)
	if !ok {
		return nil, false
	}
	if v.Kind() != dust.Object {
		r.Fail("%s: %v, want an object", name, v.Kind())
		return nil, false
	}
	return &Request{position: r.name(name), value: v}, true
}

// Integer takes a member that is an integer of 64 bits.
func (r *Request) Integer(name string) (int64, bool) {
	v, ok := r.member(name)
	if !ok {
		return 0, false
	}
	i, ok := v.Int()
	if !ok {
		r.Fail("%s: %s, want a 64-bit integer", name, describe(v))
	}
	return i, ok
}

// Boolean takes a member that is true or false.
func (r *Request) Boolean(name string) (b, ok bool) {
	v, ok := r.member(name)
	if !ok {
		return false, false
	}
	b, ok = v.Bool()
	if !ok {
		r.Fail("%s: %s, want true or false", name, describe(v))
	}
	return b, ok
}

// Text takes a member that is a string.
func (r *Request) Text(name string) (string, bool) {
	v, ok := r.member(name)
	if !ok {
		return "", false
	}
	s, ok := v.Text()
	if !ok {
		r.Fail("%s: %s, want a string", name, describe(v))
	}
	return s, ok
}

// Digest takes a digest as {#sha256 hex}, or, where text is allowed, as hex.
func (r *Request) Digest(name string, asText bool) (d digest.Digest, ok bool) {
	v, ok := r.member(name)
	if !ok {
		return d, false
	}
	d, err := DigestOf(v, asText)
	if err != nil {
		r.Fail("%s: %v", name, err)
	}
	return d, err == nil
}

// End fails the request when it has a member that nobody took, or lacks a
// required one.
func (r *Request) End() {
	for _, m := range r.value.Members() {
		if r.err != nil {
			return
		}
		if !slices.Contains(r.taken, m.Name) {
			r.Fail("%s: unknown member", tree.Quote(m.Name))
		}
	}
	if r.missing != "" {
		r.Fail("%s: missing", r.missing)
	}
}

// describe shows a value of the wrong kind: text in quotes, a number without.
func describe(v dust.Value) string {
	if s, ok := v.Text(); ok {
		return tree.Quote(s)
	}
	if s, ok := v.Literal(); ok {
		return "the number " + tree.Short(s)
	}
	return v.Kind().String()
}

// Need takes a required member.
func (r *Request) Need(name string) (dust.Value, bool) {
	v, ok := r.member(name)
	if !ok && r.missing == "" {
		r.missing = name
	}
	return v, ok
}

// needed takes a required member with one of the typed methods.
func needed[T any](r *Request, name string, take func(string) (T, bool)) T {
	if _, ok := r.Need(name); !ok {
		var none T
		return none
	}
	v, _ := take(name)
	return v
}

// NeedInteger is Integer of a required member.
func (r *Request) NeedInteger(name string) int64 { return needed(r, name, r.Integer) }

// NeedText is Text of a required member.
func (r *Request) NeedText(name string) string { return needed(r, name, r.Text) }

// NeedDigest is Digest of a required member, which may be text.
func (r *Request) NeedDigest(name string) digest.Digest {
	return needed(r, name, func(name string) (digest.Digest, bool) { return r.Digest(name, true) })
}

// Texts reads an array of strings.
func (r *Request) Texts(name string) (list []string) {
	v, ok := r.member(name)
	if !ok {
		return nil
	}
	if v.Kind() != dust.Array {
		r.Fail("%s: %v, want an array of strings", name, v.Kind())
		return nil
	}
	for _, item := range v.Items() {
		s, ok := item.Text()
		if !ok {
			r.Fail("%s: %v in it, want strings", name, item.Kind())
			return nil
		}
		list = append(list, s)
	}
	return list
}

// DigestOf reads a digest as documents show it, or, where text is allowed, as
// hexadecimal digits.
func DigestOf(v dust.Value, asText bool) (digest.Digest, error) {
	if s, ok := v.Text(); ok && asText {
		return digest.Parse(s)
	}
	inner, ok := v.Member(digest.Member)
	if !ok || len(v.Members()) != 1 {
		return digest.Digest{}, tree.Refuse(tree.Invalid, "%s, want {#sha256 hex}", describe(v))
	}
	s, ok := inner.Text()
	if !ok {
		return digest.Digest{}, tree.Refuse(tree.Invalid, "#sha256 of %s, want a string of 64 hexadecimal digits", describe(inner))
	}
	return digest.Parse(s)
}
