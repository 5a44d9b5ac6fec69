package fileindex

import (
	"encoding/binary"
	"encoding/json"
	"slices"
)

// Binding says what an index is about. The entries are valid for a database only when
// all of it matches.
type Binding struct {
	Identity string // the database's identity
	Revision int64  // its last revision when the index was made
	Record   string // digest of that transaction's record
	// Exact says that all revisions created during the import were its own, so that at
	// Revision the tree was as the entries say.
	Exact bool
	// Source and Into say what was imported to where, and Rules with which exclusions.
	// Keeps lists what the import kept of each file.
	Source string
	Into   int64
	Keeps  string
	Rules  string
}

// blockLocation is a block's location, and the checksum of its bytes.
type blockLocation struct {
	offset, size int64
	sum          uint64
}

// directory is one directory's entry in the table of an index file.
type directory struct {
	// complete says that at the binding's revision the tree's directory held
	// the entries and nothing else.
	complete bool
	blocks   []blockLocation
}

// An index is the magic, the blocks, the table and the trailer: the table's offset,
// size and checksum, and the magic once more.
const (
	magic       = "stardix1"
	trailerSize = 8 + 8 + 8 + len(magic)
)

func appendTable(b []byte, binding *Binding, directories map[string]*directory) ([]byte, error) {
	bound, err := json.Marshal(binding)
	if err != nil {
		return nil, err
	}
	b = binary.AppendUvarint(b, uint64(len(bound)))
	b = append(b, bound...)
	b = binary.AppendUvarint(b, uint64(len(directories)))
	for path, d := range directories {
		b = binary.AppendUvarint(b, uint64(len(path)))
		b = append(b, path...)
		b = append(b, boolByte(d.complete))
		b = binary.AppendUvarint(b, uint64(len(d.blocks)))
		for _, p := range d.blocks {
			b = binary.AppendUvarint(b, uint64(p.offset))
			b = binary.AppendUvarint(b, uint64(p.size))
			b = binary.LittleEndian.AppendUint64(b, p.sum)
		}
	}
	return b, nil
}

func boolByte(v bool) byte {
	if v {
		return 1
	}
	return 0
}

// decodeTable decodes a table; blocks must end before the given offset.
func decodeTable(text string, end int64) (Binding, map[string]*directory, error) {
	var binding Binding
	d := decoder{rest: text}
	if err := json.Unmarshal([]byte(d.readText()), &binding); err != nil {
		return binding, nil, errDamaged
	}
	n := d.readUvarint()
	directories := make(map[string]*directory, min(n, uint64(len(d.rest))/4))
	for range n {
		path := d.readText()
		entry := &directory{complete: d.readByte() != 0}
		blocks := d.readUvarint()
		entry.blocks = slices.Grow(entry.blocks, int(min(blocks, uint64(len(d.rest))/10)))
		for range blocks {
			p := blockLocation{offset: int64(d.readUvarint()), size: int64(d.readUvarint()), sum: d.readFixed()}
			if d.bad || p.offset < 0 || p.size < 0 || p.offset > end || p.size > end-p.offset {
				return binding, nil, errDamaged
			}
			entry.blocks = append(entry.blocks, p)
		}
		if d.bad {
			return binding, nil, errDamaged
		}
		directories[path] = entry
	}
	if d.bad || d.rest != "" {
		return binding, nil, errDamaged
	}
	return binding, directories, nil
}

func (d *decoder) readFixed() uint64 {
	if len(d.rest) < 8 {
		return d.fail()
	}
	v := binary.LittleEndian.Uint64([]byte(d.rest[:8]))
	d.rest = d.rest[8:]
	return v
}
