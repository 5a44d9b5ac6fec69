package stardust

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"strconv"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/base/dust"
)

// A Document is a value, usually an object or an array of objects, that a call
// takes or returns: a node's record, a manifest, a request. [Parse] makes one
// from text, and every call that returns one returns a new one.
//
// A Document is immutable and safe for concurrent use. Whoever receives it owns
// it and should close it; a call that takes a Document only borrows it. After
// Close, and on a nil Document, every method returns an error of StatusClosed.
//
// It keeps the order of members and every digit of its numbers, whichever
// format they came in.
type Document struct {
	root   dust.Value
	closed atomic.Bool
}

// newDocument wraps v in a Document without copying v.
func newDocument(v dust.Value) *Document { return &Document{root: v} }

// value returns the value of the document, or an error of StatusClosed.
func (d *Document) value() (dust.Value, error) {
	if d == nil {
		return dust.Value{}, &Error{Status: StatusClosed, Message: "the document is nil"}
	}
	if d.closed.Load() {
		return dust.Value{}, &Error{Status: StatusClosed, Message: "the document is closed"}
	}
	return d.root, nil
}

// Close closes the document. Values read from it stay valid. Close may be called at any
// time, and more than once; it returns nil.
func (d *Document) Close() error {
	if d != nil {
		d.closed.Store(true)
	}
	return nil
}

// JSON returns the document as JSON without white space. The caller owns the bytes, as with Indent, DUST and
// Encode.
func (d *Document) JSON() ([]byte, error) {
	return d.serialize("document.json", dust.AppendJSON)
}

// Indent returns the document as JSON over several lines, two spaces for each
// level, without a line feed at the end.
func (d *Document) Indent() ([]byte, error) {
	return d.serialize("document.indent", dust.AppendIndented)
}

// DUST returns the document on one line in the [DUST] format, a relaxed JSON.
func (d *Document) DUST() ([]byte, error) {
	return d.serialize("document.dust", dust.AppendDUST)
}

// Encode returns the document in the given format, as [Document.JSON] and [Document.DUST] do. An unknown format is
// an error of StatusInvalidArgument.
func (d *Document) Encode(format Format) ([]byte, error) {
	switch format {
	case DUST:
		return d.serialize("document.encode", dust.AppendDUST)
	case JSON:
		return d.serialize("document.encode", dust.AppendJSON)
	}
	return nil, withOp("document.encode", invalidArgumentError("%v is unknown; expected stardust.DUST or stardust.JSON", format))
}

// MarshalJSON implements json.Marshaler. It is equivalent to the JSON method.
func (d *Document) MarshalJSON() ([]byte, error) { return d.JSON() }

// MarshalText implements encoding.TextMarshaler. It is equivalent to the DUST method.
func (d *Document) MarshalText() ([]byte, error) { return d.DUST() }

// String implements fmt.Stringer. It returns the document as DUST on one line, or "(closed document)" or "(nil
// document)".
func (d *Document) String() string {
	text, err := d.DUST()
	if err == nil {
		return string(text)
	}
	if d == nil {
		return "(nil document)"
	}
	return "(closed document)"
}

func (d *Document) serialize(op string, appendTo func([]byte, dust.Value) []byte) ([]byte, error) {
	v, err := d.value()
	if err != nil {
		return nil, withOp(op, err)
	}
	return appendTo(nil, v), nil
}

// Decode stores the document in the Go value that v points to, by the rules of
// encoding/json: structs with json tags, maps, slices, pointers, and types with
// methods of their own. Members for which a struct has no field are left out.
//
// Integers are decoded exactly. A value stored in an interface is nil, bool, string,
// []any, map[string]any or, for every number, a json.Number, which keeps its digits.
//
// It returns an error of StatusInvalidArgument when v is not a pointer that can
// be stored to, or its type cannot hold the document: the message names the
// field. What v holds then is undefined.
func (d *Document) Decode(v any) error {
	root, err := d.value()
	if err != nil {
		return withOp("document.decode", err)
	}
	decoder := json.NewDecoder(bytes.NewReader(dust.AppendJSON(nil, root)))
	decoder.UseNumber()
	if err := decoder.Decode(v); err != nil {
		return &Error{
			Status: StatusInvalidArgument, Op: "document.decode",
			Message: fmt.Sprintf("%v does not fit into %T", root.Kind(), v), Err: err,
		}
	}
	return nil
}

// A Format is a way to write a [Document] as text. Both formats hold the same
// values, so each converts to the other without loss.
type Format int

const (
	// DUST is a relaxed JSON for people: {name hello.txt under 1}. Every JSON
	// text is a DUST text of the same value. docs/reference/dust.md describes it.
	DUST Format = iota
	// JSON is RFC 8259, read strictly.
	JSON
)

// String returns the name of the format.
func (f Format) String() string {
	switch f {
	case DUST:
		return "DUST"
	case JSON:
		return "JSON"
	}
	return fmt.Sprintf("format %d", int(f))
}

// Parse parses data as a document in the given format. It copies data, and takes time
// and memory in proportion to its size: 24 bytes for each value and 40 for each member
// besides the text, and up to three times that while it reads. This memory does not
// count against Options.MemoryBudget, so limit the size of untrusted input.
//
// A text that is not valid in the format is an error of StatusInvalidArgument whose
// message names the line, the column and what was expected there. In both formats that
// includes two members with the same name in an object, objects and arrays nested more
// than 128 deep, text that is not UTF-8, and anything after the value.
func Parse(data []byte, format Format) (*Document, error) {
	if format != DUST && format != JSON {
		return nil, &Error{
			Status: StatusInvalidArgument, Op: "parse",
			Message: fmt.Sprintf("%v is unknown; expected stardust.DUST or stardust.JSON", format),
		}
	}
	v, err := dust.Parse(data, internalFormat(format))
	if err != nil {
		return nil, &Error{Status: StatusInvalidArgument, Op: "parse", Message: fmt.Sprintf("%v text: %v", format, err)}
	}
	return newDocument(v), nil
}

// internalFormat converts a valid Format to the equivalent dust.Format.
func internalFormat(format Format) dust.Format {
	if format == JSON {
		return dust.JSON
	}
	return dust.DUST
}

// A Value is one value in a [Document], with everything beneath it. It lets a
// program walk a document without decoding it. Values are immutable and safe
// for concurrent use, and stay valid when the document closes. The zero Value
// is null.
type Value struct{ v dust.Value }

// Root returns the document's top-level value. Like every method of a Document it fails
// with StatusClosed after Close.
func (d *Document) Root() (Value, error) {
	v, err := d.value()
	return Value{v}, withOp("document.root", err)
}

// ValueKind is the type of a [Value], such as string or array.
type ValueKind int

// The kinds of values. ValueInt is an integer that fits in an int64. ValueNumber is every other number, such as
// 1.5, 1.0 or 1e400. The constants have the same numeric values as the kinds in package dust.
const (
	ValueNull ValueKind = iota
	ValueBool
	ValueInt
	ValueNumber
	ValueString
	ValueArray
	ValueObject
)

// String returns the kind in words, such as "an object".
func (k ValueKind) String() string {
	if k < ValueNull || k > ValueObject {
		return "kind " + strconv.Itoa(int(k))
	}
	return dust.Kind(k).String()
}

// Kind returns the kind of v.
func (v Value) Kind() ValueKind { return ValueKind(v.v.Kind()) }

// Bool returns v as a boolean and reports whether it is one.
func (v Value) Bool() (b, ok bool) { return v.v.Bool() }

// Int64 returns v as an integer and reports whether it is one. It reports false for any
// number that is not a ValueInt.
func (v Value) Int64() (int64, bool) { return v.v.Int() }

// Float64 returns the float64 nearest to v. It reports false if v is not a number or is
// too large for a float64.
func (v Value) Float64() (float64, bool) {
	literal, ok := v.v.Literal()
	if !ok {
		return 0, false
	}
	f, err := strconv.ParseFloat(literal, 64)
	return f, err == nil
}

// Number returns v as a number, with all its digits, and reports whether it is one.
func (v Value) Number() (json.Number, bool) {
	literal, ok := v.v.Literal()
	return json.Number(literal), ok
}

// Text returns v as a string and reports whether it is one.
func (v Value) Text() (string, bool) { return v.v.Text() }

// Len returns the number of items of an array or members of an object, and 0
// for every other kind.
func (v Value) Len() int { return len(v.v.Items()) + len(v.v.Members()) }

// Index returns item i of an array, counting from 0. It reports false if v is not an array or i is out of range.
func (v Value) Index(i int) (Value, bool) {
	items := v.v.Items()
	if i < 0 || i >= len(items) {
		return Value{}, false
	}
	return Value{items[i]}, true
}

// Items returns an iterator over the items of an array; it yields nothing for
// other kinds.
func (v Value) Items() iter.Seq[Value] {
	return func(yield func(Value) bool) {
		for _, item := range v.v.Items() {
			if !yield(Value{item}) {
				return
			}
		}
	}
}

// Member returns the named member of an object. It reports false if v is not an object or has no such member. It
// takes time in proportion to the number of members.
func (v Value) Member(name string) (Value, bool) {
	m, ok := v.v.Member(name)
	return Value{m}, ok
}

// Members returns an iterator over the members of an object in their order; it
// yields nothing for other kinds.
func (v Value) Members() iter.Seq2[string, Value] {
	return func(yield func(string, Value) bool) {
		for _, m := range v.v.Members() {
			if !yield(m.Name, Value{m.Value}) {
				return
			}
		}
	}
}

// MarshalJSON implements json.Marshaler.
func (v Value) MarshalJSON() ([]byte, error) { return dust.AppendJSON(nil, v.v), nil }

// MarshalText implements encoding.TextMarshaler with the value as DUST.
func (v Value) MarshalText() ([]byte, error) { return dust.AppendDUST(nil, v.v), nil }

// String implements fmt.Stringer with the value as DUST.
func (v Value) String() string { return string(dust.AppendDUST(nil, v.v)) }
