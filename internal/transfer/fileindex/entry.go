package fileindex

import (
	"encoding/binary"
	"errors"
)

// Kind is what an entry is.
type Kind byte

// The kinds.
const (
	File Kind = iota
	Directory
	Link
)

// Entry is a file, directory or symbolic link of a directory.
type Entry struct {
	Name string
	Kind Kind
	// Racy says that it had changed so shortly before it was examined that it may
	// have changed again without a trace.
	Racy bool

	Size  int64  // in bytes
	MTime int64  // nanoseconds since 1970
	CTime int64  // nanoseconds since 1970
	Inode uint64 // number within its file system
	Mode  uint32 // permissions, as package attributes has them

	Entity   int64 // the node that it became
	Revision int64 // that node's revision
	// Content is the digest of a file that was stored, and has become no node yet. Otherwise it is empty.
	Content string
}

const racyBit, contentBit = 0x80, 0x40

// appendEntry encodes an entry.
func appendEntry(b []byte, e *Entry) []byte {
	kind := byte(e.Kind)
	if e.Racy {
		kind |= racyBit
	}
	if e.Content != "" {
		kind |= contentBit
	}
	b = binary.AppendUvarint(b, uint64(len(e.Name)))
	b = append(b, e.Name...)
	b = append(b, kind)
	b = binary.AppendUvarint(b, uint64(e.Size))
	b = binary.AppendVarint(b, e.MTime)
	b = binary.AppendVarint(b, e.CTime-e.MTime)
	b = binary.AppendUvarint(b, e.Inode)
	b = binary.AppendUvarint(b, uint64(e.Mode))
	b = binary.AppendUvarint(b, uint64(e.Entity))
	b = binary.AppendUvarint(b, uint64(e.Revision))
	if e.Content != "" {
		b = append(binary.AppendUvarint(b, uint64(len(e.Content))), e.Content...)
	}
	return b
}

var errDamaged = errors.New("the index is damaged")

// decodeEntries decodes a block. The entries' names share the block's memory.
func decodeEntries(block string, into []Entry) ([]Entry, error) {
	d := decoder{rest: block}
	for d.rest != "" {
		e := Entry{Name: d.readText()}
		kind := d.readByte()
		e.Kind, e.Racy = Kind(kind&^(racyBit|contentBit)), kind&racyBit != 0
		e.Size = int64(d.readUvarint())
		e.MTime = d.readVarint()
		e.CTime = e.MTime + d.readVarint()
		e.Inode = d.readUvarint()
		e.Mode = uint32(d.readUvarint())
		e.Entity = int64(d.readUvarint())
		e.Revision = int64(d.readUvarint())
		if kind&contentBit != 0 {
			e.Content = d.readText()
		}
		if d.bad || e.Kind > Link || e.Name == "" {
			return nil, errDamaged
		}
		into = append(into, e)
	}
	return into, nil
}

// decoder reads what appendEntry and the table's encoder wrote. After a failure
// bad is set and all values are zero.
type decoder struct {
	rest string
	bad  bool
}

func (d *decoder) readUvarint() uint64 {
	var v uint64
	for i := 0; i < len(d.rest) && i < binary.MaxVarintLen64; i++ {
		c := d.rest[i]
		if i == binary.MaxVarintLen64-1 && c > 1 {
			break
		}
		v |= uint64(c&0x7f) << (7 * i)
		if c < 0x80 {
			d.rest = d.rest[i+1:]
			return v
		}
	}
	return d.fail()
}

func (d *decoder) readVarint() int64 {
	u := d.readUvarint()
	v := int64(u >> 1)
	if u&1 != 0 {
		v = ^v
	}
	return v
}

func (d *decoder) readByte() byte {
	if d.rest == "" {
		return byte(d.fail())
	}
	c := d.rest[0]
	d.rest = d.rest[1:]
	return c
}

func (d *decoder) readText() string {
	n := d.readUvarint()
	if n > uint64(len(d.rest)) {
		d.fail()
		return ""
	}
	s := d.rest[:n]
	d.rest = d.rest[n:]
	return s
}

func (d *decoder) fail() uint64 {
	d.rest, d.bad = "", true
	return 0
}
