package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/text/collate"
	"golang.org/x/text/language"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/nodes"
)

// list streams the records of a directory, in bounded memory.
func (h *Handler) list(w http.ResponseWriter, r *http.Request, tree stardust.Tree, directory stardust.Record) {
	query := r.URL.Query()
	limit, err := limitOf(query, 0)
	if err != nil {
		writeProblem(w, r, err)
		return
	}
	w.Header().Set("Cache-Control", "no-cache")
	if limit > 0 {
		h.listPage(w, r, limit)
		return
	}
	w.Header().Set("Content-Type", typeJSON)
	l := &listWriter{w: w}
	for child, err := range nodes.ChildrenAfter(tree, directory.Entity, query.Get("after")) {
		if err == nil {
			var item any
			if item, err = h.listItem(child, boolParam(r, "times")); err == nil {
				err = l.add(item)
			}
		}
		if l.broken {
			return // the client has gone
		}
		if err != nil {
			h.abortResponse(w, r, l.n == 0, err)
			return
		}
	}
	l.end()
}

// listPage answers with one page of a directory's records, and the URL of the next page.
func (h *Handler) listPage(w http.ResponseWriter, r *http.Request, limit int) {
	snapshot, err := h.snapshot(r)
	if err != nil {
		writeProblem(w, r, err)
		return
	}
	tree := snapshot.Tree().WithContext(r.Context())
	directory, err := nodes.Resolve(tree, pathOf(r))
	if err != nil {
		writeProblem(w, r, err)
		return
	}
	items, last, more := []any{}, "", false
	for child, err := range nodes.ChildrenAfter(tree, directory.Entity, r.URL.Query().Get("after")) {
		if more = len(items) == limit; more && err == nil {
			break
		}
		var item any
		if err == nil {
			item, err = h.listItem(child, boolParam(r, "times"))
		}
		if err != nil {
			writeProblem(w, r, err)
			return
		}
		items, last = append(items, item), child.Name
	}
	if more && !isShareLinkRequest(r.Context()) { // a link may not ask for other revisions
		w.Header().Set("Stardust-At", revisionHeader(snapshot.Revision()))
	}
	if more {
		query := r.URL.Query()
		query.Set("after", last)
		w.Header().Set("Link", "<?"+query.Encode()+`>; rel="next"`)
	}
	writeValue(w, r, http.StatusOK, items)
}

// maxLimit bounds every page's length.
const maxLimit = 10_000

func limitOf(query url.Values, fallback int) (int, error) {
	text := query.Get("limit")
	if text == "" {
		return fallback, nil
	}
	limit, err := strconv.Atoi(text)
	if err != nil || limit < 1 || limit > maxLimit {
		return 0, badRequest("limit: " + strconv.Quote(text) + " is not a number from 1 to " + strconv.Itoa(maxLimit))
	}
	return limit, nil
}

// timedRecord is a record with the time of its revision.
type timedRecord struct {
	Entity   int64               `json:"entity"`
	Parent   int64               `json:"parent"`
	Revision int64               `json:"revision"`
	Name     string              `json:"name"`
	Kind     stardust.RecordKind `json:"kind"`
	Size     *int64              `json:"size,omitempty"`
	Digest   *stardust.Digest    `json:"digest,omitempty"`
	Time     *time.Time          `json:"time,omitempty"`
}

func newTimedRecord(record stardust.Record, at time.Time) timedRecord {
	t := timedRecord{Entity: record.Entity, Parent: record.Parent, Revision: record.Revision, Name: record.Name, Kind: record.Kind}
	if record.Kind == stardust.KindFile {
		t.Size, t.Digest = &record.Size, &record.Digest
	}
	if !at.IsZero() {
		t.Time = &at
	}
	return t
}

func (h *Handler) listItem(record stardust.Record, times bool) (any, error) {
	if !times {
		return record, nil
	}
	at, err := h.times.Of(h.db, record.Revision)
	return newTimedRecord(record, at), err
}

// listWriter writes an array item by item.
type listWriter struct {
	w      http.ResponseWriter
	n      int
	broken bool
}

func (l *listWriter) add(item any) error {
	text, err := json.Marshal(item)
	if err != nil {
		return err
	}
	separator := byte(',')
	if l.n == 0 {
		separator = '['
	}
	_, err = l.w.Write(append([]byte{separator}, text...))
	l.broken = err != nil
	l.n++
	return err
}

func (l *listWriter) end() {
	end := "]"
	if l.n == 0 {
		end = "[]"
	}
	_, _ = l.w.Write([]byte(end)) // fails only if the client is gone
}

// abortResponse reports an error in the middle of an answer: as an error if nothing
// was sent, and otherwise by breaking the connection.
func (h *Handler) abortResponse(w http.ResponseWriter, r *http.Request, nothingSent bool, err error) {
	if nothingSent {
		writeProblem(w, r, err)
		return
	}
	if r.Context().Err() == nil {
		h.options.Logger.Error("response aborted", "path", r.URL.Path, "error", err)
	}
	panic(http.ErrAbortHandler)
}

// Entry is a record with its modification time.
type Entry struct {
	Record
	Modified time.Time `json:"modified,omitzero" required:"false" doc:"The time that was stored with it, or else that of its revision."`
	Symlink  bool      `json:"symlink,omitempty" doc:"It is a symbolic link, whose content is its target."`
	// Attributes is a pointer so that Entry stays comparable.
	Attributes *map[string]any `json:"attributes,omitempty" doc:"Those that select names. After 8 MiB of them, further entries lack this member."`
}

// Listing is a part of a directory in an order for people.
type Listing struct {
	Revision    int64    `json:"revision" doc:"The revision of the database that this shows; pass it as at for other parts."`
	Node        Entry    `json:"node" doc:"What is at the path. A file has no entries."`
	Count       int      `json:"count" doc:"How many children there are."`
	Directories int      `json:"directories" doc:"How many of them are directories, which come first."`
	Bytes       int64    `json:"bytes" doc:"The sizes of the files among them, added up."`
	Entries     []Entry  `json:"entries" nullable:"false" doc:"Those from offset on; empty with names=true."`
	Names       []string `json:"names,omitempty" nullable:"false" doc:"Their names, with names=true."`
	Position    *int     `json:"position,omitempty" doc:"The offset of the child that find names, if there is one."`
	Incomplete  bool     `json:"incomplete,omitempty" doc:"With at, and offset 0: a run at this path was unfinished at the revision."`
}

func (h *Handler) addListingRoutes() {
	boolean := &huma.Schema{Type: "boolean"}
	h.addRawRoute(huma.Operation{
		OperationID: "listing", Method: http.MethodGet, Path: "/v1/listing/{path}", Tags: []string{"files"},
		Summary:     "List any part of a directory, sorted by name, size or time.",
		Description: "Directories come first. Names are sorted as people expect: case and accents count last, and 2 comes before 10.",
		Parameters: []*huma.Param{
			pathParam(), atParam(),
			queryParam("sort", &huma.Schema{Type: "string", Enum: []any{byName, bySize, byTime}}, "The default is name."),
			queryParam("descending", boolean, "Reverse the order."),
			queryParam("offset", integerSchema(0), "How many children to skip."),
			queryParam("limit", integerSchema(1), "The most to return; the default is 100."),
			queryParam("names", boolean, "Return only names, which is much faster."),
			queryParam("find", &huma.Schema{Type: "string"}, "Say where the child of this name is."),
			selectParam("Also return this attribute of each entry. It may be repeated."),
		},
		Responses: h.responses(h.schema(Listing{}), "200"),
	}, serveUncached(h.listing))
}

// parseListingQuery parses the query parameters that select a listing's sort order and page.
func parseListingQuery(query url.Values) (by string, offset, limit int, err error) {
	if by = cmp.Or(query.Get("sort"), byName); by != byName && by != bySize && by != byTime {
		return "", 0, 0, badRequest(fmt.Sprintf("sort: %.80q is not name, size or time", by))
	}
	if offset, err = strconv.Atoi(cmp.Or(query.Get("offset"), "0")); err != nil || offset < 0 {
		return "", 0, 0, badRequest(fmt.Sprintf("offset: %.80q is not a number from 0 on", query.Get("offset")))
	}
	limit, err = limitOf(query, 100)
	return by, offset, limit, err
}

func (h *Handler) listing(r *http.Request) (*Listing, error) {
	by, offset, limit, err := parseListingQuery(r.URL.Query())
	if err != nil {
		return nil, err
	}
	snapshot, err := h.snapshot(r)
	if err != nil {
		return nil, err
	}
	tree := snapshot.Tree().WithContext(r.Context())
	node, err := nodes.Resolve(tree, pathOf(r))
	if err != nil {
		return nil, err
	}
	out := &Listing{Revision: snapshot.Revision(), Entries: []Entry{}}
	if offset == 0 && r.URL.Query().Has("at") {
		out.Incomplete, err = history.IsIncomplete(h.db, out.Revision, pathOf(r))
		if err != nil {
			return nil, err
		}
	}
	out.Node, err = h.listingEntry(tree, node)
	if err != nil || node.Kind == stardust.KindFile {
		return out, err
	}
	sorted, err := h.sortDirectory(r.Context(), tree, sortKey{node.Entity, out.Revision, by, boolParam(r, "descending")})
	if err != nil {
		return nil, err
	}
	out.Count, out.Directories, out.Bytes = len(sorted.ends), sorted.directories, sorted.bytes
	for i, find := 0, r.URL.Query().Get("find"); find != "" && i < out.Count; i++ {
		if string(sorted.name(i)) == find {
			out.Position = new(i)
		}
	}
	for i, names := offset, boolParam(r, "names"); i < out.Count && i-offset < limit; i++ {
		if names {
			out.Names = append(out.Names, string(sorted.name(i)))
			continue
		}
		child, err := tree.Lookup(node.Entity, string(sorted.name(i)))
		if err != nil {
			return nil, err
		}
		entry, err := h.listingEntry(tree, child)
		if err != nil {
			return nil, err
		}
		out.Entries = append(out.Entries, entry)
	}
	return out, addSelectedAttributes(r, tree, out.Entries)
}

func (h *Handler) listingEntry(tree stardust.Tree, record stardust.Record) (Entry, error) {
	kept, err := nodes.FileAttributes(tree, record.Entity)
	if err != nil {
		return Entry{}, err
	}
	modified, err := h.times.Modified(h.db, &kept, record.Revision)
	return Entry{Record: newRecord(record), Modified: modified.UTC(), Symlink: kept.Symlink}, err
}

// What a listing is sorted by.
const (
	byName = "name"
	bySize = "size"
	byTime = "time"
)

const (
	// maxUncachedChildren is the most children for which a directory is sorted on each request, without the cache.
	maxUncachedChildren = 1000
	// maxSortCacheBytes limits the memory of the cached sorted directories, not counting the newest.
	maxSortCacheBytes = 16 << 20
)

// sortedDirectory holds the names of a directory's children in sorted order. It is immutable.
type sortedDirectory struct {
	key         sortKey
	text        []byte // all names, concatenated
	ends        []int  // the offset in text at which each name ends
	directories int    // the number of directories, which sort first
	bytes       int64  // the total size of the files
}

type sortKey struct {
	entity, revision int64
	by               string
	descending       bool
}

func (o *sortedDirectory) name(i int) []byte {
	if i == 0 {
		return o.text[:o.ends[0]]
	}
	return o.text[o.ends[i-1]:o.ends[i]]
}

// sortCache caches large sorted directories, since clients ask for them a page at a time.
type sortCache struct {
	sorting sync.Mutex // one large directory at a time, which bounds the memory

	mu   sync.Mutex
	kept []*sortedDirectory // the oldest first
}

func (o *sortCache) find(key sortKey) *sortedDirectory {
	o.mu.Lock()
	defer o.mu.Unlock()
	if i := slices.IndexFunc(o.kept, func(one *sortedDirectory) bool { return one.key == key }); i >= 0 {
		return o.kept[i]
	}
	return nil
}

func (o *sortCache) add(made *sortedDirectory) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.kept = append(o.kept, made)
	for i, size := len(o.kept)-2, 0; i >= 0; i-- {
		if size += len(o.kept[i].text) + 8*len(o.kept[i].ends); size > maxSortCacheBytes {
			o.kept = slices.Delete(o.kept, 0, i+1)
			break
		}
	}
}

// sortDirectory returns a directory's children in the order that key asks for. tree must be at the key's revision.
func (h *Handler) sortDirectory(ctx context.Context, tree stardust.Tree, key sortKey) (*sortedDirectory, error) {
	if known := h.sortCache.find(key); known != nil {
		return known, nil
	}
	s := sorter{collator: collate.New(language.Und, collate.Loose)}
	for child, err := range nodes.DescribedChildren(tree, key.entity) {
		if len(s.children) == maxUncachedChildren {
			h.sortCache.sorting.Lock()
			defer h.sortCache.sorting.Unlock() //nolint:gocritic // the loop comes here once
			if known := h.sortCache.find(key); known != nil {
				return known, nil
			}
		}
		var rank int64
		if err = cmp.Or(err, ctx.Err()); err == nil {
			rank, err = h.sortRank(&child, key.by)
		}
		if err != nil {
			return nil, err
		}
		s.add(&child.Record, rank)
	}
	made := s.sort(key)
	if len(made.ends) > maxUncachedChildren {
		h.sortCache.add(made)
	}
	return made, nil
}

// sortRank returns a child's primary sort key: its size or its time. The name breaks ties.
func (h *Handler) sortRank(child *nodes.Described, by string) (int64, error) {
	switch by {
	case bySize:
		return child.Size, nil
	case byTime:
		modified, err := h.times.Modified(h.db, &child.File, child.Revision)
		return modified.UnixMicro(), err
	}
	return 0, nil
}

// sorter collects the children of a directory.
type sorter struct {
	collator *collate.Collator
	scratch  collate.Buffer
	text     []byte // each child's name, then its key
	children []sortedChild
	bytes    int64
}

type sortedChild struct {
	rank         int64
	start        int
	name, keyEnd int32 // where the name and the collation key end, relative to start
	file         bool
}

func (s *sorter) add(r *stardust.Record, rank int64) {
	start := len(s.text)
	s.scratch.Reset()
	s.text = append(append(s.text, r.Name...), s.collator.Key(&s.scratch, withNumberLengths(r.Name))...)
	s.children = append(s.children, sortedChild{rank, start, int32(len(r.Name)), int32(len(s.text) - start), r.Kind == stardust.KindFile})
	s.bytes += r.Size
}

// withNumberLengths prefixes each number in a name with its count of digits, so that 2 sorts before 10.
func withNumberLengths(name string) (text []byte) {
	isDigit := func(i int) bool { return i < len(name) && '0' <= name[i] && name[i] <= '9' }
	for i := 0; i < len(name); {
		if !isDigit(i) {
			text, i = append(text, name[i]), i+1
			continue
		}
		for name[i] == '0' && isDigit(i+1) {
			i++
		}
		start := i
		for isDigit(i) {
			i++
		}
		// The count is written as nines and one smaller digit that add up to it, so counts sort correctly too.
		text = append(text, bytes.Repeat([]byte{'9'}, (i-start)/9)...)
		text = append(strconv.AppendInt(text, int64((i-start)%9), 10), name[start:i]...)
	}
	return text
}

func (s *sorter) sort(key sortKey) *sortedDirectory {
	collated := func(c *sortedChild) []byte { return s.text[c.start+int(c.name) : c.start+int(c.keyEnd)] }
	slices.SortFunc(s.children, func(a, b sortedChild) int {
		switch {
		case a.file != b.file && a.file:
			return 1
		case a.file != b.file:
			return -1
		case key.descending:
			a, b = b, a
		}
		return cmp.Or(cmp.Compare(a.rank, b.rank), bytes.Compare(collated(&a), collated(&b)), cmp.Compare(a.start, b.start))
	})
	made := &sortedDirectory{key: key, bytes: s.bytes, ends: make([]int, len(s.children))}
	for i, c := range s.children {
		made.text = append(made.text, s.text[c.start:c.start+int(c.name)]...)
		if made.ends[i] = len(made.text); !c.file {
			made.directories++
		}
	}
	return made
}
