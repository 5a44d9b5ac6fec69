package api

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
)

// Entry is a record with its modification time.
type Entry struct {
	Record
	Modified time.Time `json:"modified,omitzero" required:"false" doc:"The time that was stored with it, or else that of its revision."`
	Symlink  bool      `json:"symlink,omitempty" doc:"It is a symbolic link, whose content is its target."`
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

func (h *Handler) addListings() {
	boolean := &huma.Schema{Type: "boolean"}
	h.describe(huma.Operation{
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
		},
		Responses: h.responses(h.schema(Listing{}), "200"),
	}, fresh(h.listing))
}

// listingPart reads which part of which order a query asks for.
func listingPart(query url.Values) (by string, offset, limit int, err error) {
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
	by, offset, limit, err := listingPart(r.URL.Query())
	if err != nil {
		return nil, err
	}
	snapshot, err := h.snapshot(r)
	if err != nil {
		return nil, err
	}
	tree := snapshot.Tree().WithContext(r.Context())
	node, err := tree.Resolve(pathOf(r))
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
	if out.Node, err = h.entry(tree, node); err != nil || node.Kind == stardust.KindFile {
		return out, err
	}
	sorted, err := h.order(r.Context(), tree, orderKey{node.Entity, out.Revision, by, flag(r, "descending")})
	if err != nil {
		return nil, err
	}
	out.Count, out.Directories, out.Bytes = len(sorted.ends), sorted.directories, sorted.bytes
	for i, find := 0, r.URL.Query().Get("find"); find != "" && i < out.Count; i++ {
		if string(sorted.name(i)) == find {
			out.Position = new(i)
		}
	}
	for i, names := offset, flag(r, "names"); i < out.Count && i-offset < limit; i++ {
		if names {
			out.Names = append(out.Names, string(sorted.name(i)))
			continue
		}
		child, err := tree.Lookup(node.Entity, string(sorted.name(i)))
		if err != nil {
			return nil, err
		}
		entry, err := h.entry(tree, child)
		if err != nil {
			return nil, err
		}
		out.Entries = append(out.Entries, entry)
	}
	return out, nil
}

func (h *Handler) entry(tree stardust.Tree, record stardust.Record) (Entry, error) {
	kept, err := tree.FileAttributes(record.Entity)
	if err != nil {
		return Entry{}, err
	}
	modified, err := h.times.Modified(h.db, &kept, record.Revision)
	return Entry{newRecord(record), modified.UTC(), kept.Symlink}, err
}
