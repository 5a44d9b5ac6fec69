package query

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/spelling"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// MaxWords is the largest number of [FrontEndOptions.Words].
const MaxWords = 100

// WordScope says which attributes are searched for [FrontEndOptions.Words]. A node's name always is. What Stardust
// records for itself, such as a digest or a mode, never is.
type WordScope int

const (
	// InNames searches no attribute.
	InNames WordScope = iota
	// InPlainAttributes searches S3's tags and metadata, and the attributes whose names have no slash.
	InPlainAttributes
	// InAllAttributes also searches the attributes in the namespaces of applications.
	InAllAttributes
)

func (s WordScope) includes(attribute string) bool {
	if attribute == attributes.NameTags || attribute == attributes.NameMetadata || !strings.Contains(attribute, "/") {
		return s != InNames
	}
	return s == InAllAttributes && catalog.IsUsersAttribute(attribute)
}

// word is one of [FrontEndOptions.Words].
type word struct {
	text    string
	part    spelling.Part
	pattern *pattern // for a name; nil unless the word has a * or a ?
	like    string   // a pattern of SQL's LIKE that every text with the word fits
	// ignoresAccents limits like to the texts in ASCII, since any letter of another text may have an accent.
	ignoresAccents bool
}

func newWord(text string, o *FrontEndOptions) word {
	part := o.newPart(text)
	if o.LooseAccents {
		text = spelling.WithoutAccents(text)
	}
	like := "%" + likeOf(text+"*")
	like = strings.ReplaceAll(like, "s", "_") // a Part also finds the long s, which LIKE does not
	like = strings.ReplaceAll(like, `"`, "%") // JSON escapes it
	w := word{text: text, part: part, like: like, ignoresAccents: o.LooseAccents}
	if strings.ContainsAny(text, "*?") {
		w.pattern = new(newPattern(patternOfPart(text), true))
	}
	return w
}

func (w *word) isInName(name string) bool {
	if w.ignoresAccents && w.pattern != nil {
		name = spelling.WithoutAccents(name)
	}
	return w.part.IsIn(name) || w.pattern != nil && w.pattern.matches(name)
}

// isInValue reports whether a text or a number contains the word, at any depth of a value.
func (w *word) isInValue(value dust.Value) bool {
	text, isText := value.Text()
	literal, isNumber := value.Literal()
	switch {
	case isText:
		return w.part.IsIn(text)
	case isNumber:
		return w.part.IsIn(literal)
	}
	isInMember := func(m dust.Member) bool { return w.isInValue(m.Value) }
	return slices.ContainsFunc(value.Items(), w.isInValue) || slices.ContainsFunc(value.Members(), isInMember)
}

// hasWords reports whether a node has each word of the query in its name or in an attribute. all is the object of the
// node's attributes, or null to search only the name.
func (q *Query) hasWords(name string, all dust.Value) bool {
	for i := range q.words {
		w := &q.words[i]
		isInAttribute := func(m dust.Member) bool { return q.options.FrontEnd.WordScope.includes(m.Name) && w.isInValue(m.Value) }
		if !w.isInName(name) && !slices.ContainsFunc(all.Members(), isInAttribute) {
			return false
		}
	}
	return true
}

// hasWords is [Query.hasWords] for a node whose attributes have not been read. It reads them only if the name lacks a word.
func (s *Search) hasWords(n *catalog.Node) (bool, error) {
	if s.query.hasWords(n.Name, dust.Value{}) {
		return true, nil
	}
	all, _, err := tree.AttributeObject(s.tree.state, n.Entity)
	return s.query.hasWords(n.Name, all), err
}

// wordList lists the nodes that have a word. It scans the names and the attributes of the whole tree, which is many
// times faster than loading each node.
type wordList struct{ *word }

// maxWordLists bounds the scans of one search. Further words are checked in the nodes that remain.
const maxWordLists = 3

// nodesPerWordCost is how many nodes of a [wordList] are priced as one row of an index. SQLite passes over most names,
// and over the only attribute that an imported file has.
const nodesPerWordCost = 2

func (wordList) cost(s *Search, _ int64) (int64, error) {
	nodes, err := s.tree.estimateNodes()
	return nodes / nodesPerWordCost, err
}

func (l wordList) read(s *Search, into *entitySet) (bool, error) {
	scan := &catalog.NodeScan{NameLike: l.like, KeepsNonASCII: l.ignoresAccents, MaxSize: math.MaxInt64}
	err := s.tree.scanNodes(scan, func(n *catalog.ScannedNode) error {
		if l.isInName(n.Name) || s.tree.isEdited(n.Entity) { // the tables lack the attributes of an edited node
			into.add(n.Entity)
		}
		return nil
	})
	scope := s.query.options.FrontEnd.WordScope
	if err != nil || scope == InNames {
		return false, err
	}
	addIfFound := func(entity int64, value dust.Value) {
		if l.isInValue(value) {
			into.add(entity)
		}
	}
	mayBeIn := func([]byte) bool { return true }
	if l.ignoresAccents {
		mayBeIn = spelling.NewPrefilter(l.text).MayBeIn
	}
	var bad error
	err = s.tree.tables.ScanAttributes(l.like, l.ignoresAccents, func(entity int64, name string, value []byte) bool {
		if scope.includes(name) && !s.sieve.rejects(entity) && mayBeIn(value) {
			bad = withParsed(entity, name, value, addIfFound)
		}
		return bad == nil
	})
	return false, cmp.Or(err, bad)
}
