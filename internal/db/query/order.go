package query

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// The fields of a node that a query can be ordered by.
const fieldName, fieldSize, fieldModified = "$name", "$size", "$modified"

// order is the order of a query's results. Nodes that have a key come first, by that key and then by entity. All other
// nodes follow in the order of their paths.
type order struct {
	attribute, field string // at most one is set; with neither, no node has a key
	isDescending     bool
}

func parseOrder(orderBy string) order {
	name, isDescending := strings.CutPrefix(orderBy, "-")
	if name == fieldName || name == fieldSize || name == fieldModified {
		return order{field: name, isDescending: isDescending}
	}
	return order{attribute: name, isDescending: isDescending}
}

// key returns the key of a node, or "" if it has none. It needs only the argument that the order is by.
func (o *order) key(n *catalog.Node, modified time.Time, attribute dust.Value) string {
	var buffer [8]byte
	switch {
	case o.field == fieldName:
		return n.Name
	case o.field == fieldSize && n.File:
		return string(binary.BigEndian.AppendUint64(buffer[:0], uint64(n.Size)))
	case o.field == fieldModified:
		return valuekey.OfTime(modified)
	}
	return sortKey(attribute)
}

// bound makes a scan omit the nodes whose keys lie beyond a position: after it if isEnd is set, and else before it.
func (o *order) bound(scan *catalog.NodeScan, at *position, isEnd bool) {
	if at == nil {
		return
	}
	var bytes [8]byte
	copy(bytes[:], at.key)
	size, isMax := int64(binary.BigEndian.Uint64(bytes[:])), isEnd != o.isDescending
	switch {
	case o.field == fieldName && isMax:
		scan.MaxName = at.key
	case o.field == fieldName:
		scan.MinName = at.key
	case o.field == fieldSize && isMax:
		scan.MaxSize = min(scan.MaxSize, size)
	case o.field == fieldSize:
		scan.MinSize = max(scan.MinSize, size)
	}
}

// position is where a node stands in an order.
type position struct {
	key    string // the key of the value that the node is sorted by, or empty if the node is sorted by path
	entity int64
	path   string // relative to the directory that is searched, with a slash in front; empty for that directory
}

func (o *order) compare(a, b *position) int {
	switch {
	case a.key == "" && b.key == "":
		return treepath.Compare(a.path, b.path)
	case a.key == "":
		return 1
	case b.key == "":
		return -1
	case o.isDescending:
		a, b = b, a
	}
	return cmp.Or(strings.Compare(a.key, b.key), cmp.Compare(a.entity, b.entity))
}

// sortKey returns the key by which a value is sorted, or "" for null, an array or an object.
func sortKey(value dust.Value) string {
	key := tree.ValueKey(value)
	if !valuekey.Sortable().Contains(key) {
		return ""
	}
	return key
}

// maxSortBytes bounds the memory of a sorter.
const maxSortBytes = 32 << 20

// candidateBytes is about the memory of a candidate with its node, without their strings.
const candidateBytes = 160

// sorter sorts the candidates after a position. If they exceed its memory, it keeps only the first ones, and its
// caller sorts the rest in another pass.
type sorter struct {
	order  *order
	after  *position // nil for the start
	wanted int       // the sorter need keep no more candidates than this

	candidates []candidate
	bytes      int
	// cutoff is the last position that is kept. It is nil if all are kept.
	cutoff *position
}

// takes reports whether add would keep a candidate at a position.
func (s *sorter) takes(at *position) bool {
	return (s.after == nil || s.order.compare(at, s.after) > 0) && (s.cutoff == nil || s.order.compare(at, s.cutoff) <= 0)
}

func (s *sorter) add(c candidate) {
	if !s.takes(&c.position) {
		return
	}
	s.candidates = append(s.candidates, c)
	s.bytes += c.bytes()
	if s.bytes > maxSortBytes || len(s.candidates)/2 >= s.wanted {
		s.dropLaterHalf()
	}
}

func (c *candidate) bytes() int { return candidateBytes + len(c.key) + len(c.path) }

// dropLaterHalf frees half of the sorter's memory. It keeps at least one candidate.
func (s *sorter) dropLaterHalf() {
	sorted, kept := s.sorted(), 0
	for s.bytes = 0; kept < min(len(sorted), s.wanted) && s.bytes <= maxSortBytes/2; kept++ {
		s.bytes += sorted[kept].bytes()
	}
	s.candidates = slices.Delete(sorted, kept, len(sorted))
	s.cutoff = new(sorted[kept-1].position)
}

func (s *sorter) sorted() []candidate {
	slices.SortFunc(s.candidates, func(a, b candidate) int { return s.order.compare(&a.position, &b.position) })
	return s.candidates
}

// Cursor says after which match, and in which revision, a search continues. It reveals nothing but that match's
// entity, and its sort value or relative path.
type Cursor struct {
	orderBy  string
	revision int64
	position position
}

// cursorSeparator separates the fields of a cursor. Only the last field, the key, may contain it.
const cursorSeparator = "\x00"

// String returns the cursor as a value for [Options.After], which is safe in a URL. A checksum ties the text to the
// query's order.
func (c Cursor) String() string {
	p := &c.position
	fields := strings.Join([]string{strconv.FormatInt(c.revision, 36), strconv.FormatInt(p.entity, 36), p.path, p.key}, cursorSeparator)
	return base64.RawURLEncoding.EncodeToString([]byte(cursorChecksum(c.orderBy, fields) + cursorSeparator + fields))
}

func cursorChecksum(orderBy, fields string) string {
	return strconv.FormatUint(uint64(crc32.ChecksumIEEE([]byte(orderBy+cursorSeparator+fields))), 36)
}

func parseCursor(text, orderBy string) (*Cursor, error) {
	refusal := invalid("after: this is not the cursor of a result of a query in this order")
	decoded, err := base64.RawURLEncoding.DecodeString(text)
	checksum, rest, _ := strings.Cut(string(decoded), cursorSeparator)
	fields := strings.SplitN(rest, cursorSeparator, 4)
	if err != nil || checksum != cursorChecksum(orderBy, rest) || len(fields) != 4 {
		return nil, refusal
	}
	revision, badRevision := strconv.ParseInt(fields[0], 36, 62)
	entity, badEntity := strconv.ParseInt(fields[1], 36, 62)
	_, badPath := tree.SplitPath(fields[2])
	if cmp.Or(badRevision, badEntity, badPath) != nil || revision < 0 {
		return nil, refusal
	}
	return &Cursor{orderBy, revision, position{key: fields[3], entity: entity, path: fields[2]}}, nil
}
