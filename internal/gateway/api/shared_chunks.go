package api

import (
	"cmp"
	"context"
	"math/bits"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/storage/chunk"
)

// No index leads from a chunk to its files, so a comparison walks the tree, within these
// limits (docs/design/decisions/chunks.md).
const (
	maxOwnChunks   = 8192    // the most chunks of the requested file that are compared
	maxCompared    = 100_000 // the most nodes and chunks of other files that are visited
	maxListedFiles = 8       // the most files in each list of the answer
)

// Sharing says which other files have a file's chunks.
type Sharing struct {
	Chunks   []SharedChunk `json:"chunks" doc:"The file's first 8192 chunks, in order."`
	Files    []SharedFile  `json:"files" doc:"Up to eight files of different content, those that share the most first."`
	Copies   []string      `json:"copies" doc:"The paths of up to eight files of the same content."`
	Compared int           `json:"compared" doc:"How many other files were looked at."`
	Complete bool          `json:"complete" doc:"Every chunk was compared with every file that the client may see."`
}

// SharedChunk is a chunk of the file in question.
type SharedChunk struct {
	Size   int64 `json:"size"`
	Shared bool  `json:"shared" doc:"A file of different content has it too."`
}

// SharedFile is a file that has chunks of the file in question.
type SharedFile struct {
	Path  string `json:"path" doc:"It begins with a slash."`
	Bytes int64  `json:"bytes" doc:"How much of the file in question it has."`
}

func (h *Handler) addSharedChunkRoutes() {
	h.addRawRoute(huma.Operation{
		OperationID: "sharing", Method: http.MethodGet, Path: "/v1/sharing/{path}", Tags: []string{"files"},
		Summary:     "Find the files that share chunks with a file.",
		Description: "It looks in the file's directory first, then everywhere else that the client may see, and says whether it has seen all.",
		Parameters: []*huma.Param{
			pathParam(), atParam(),
			queryParam("effort", integerSchema(1), "Look at no more than this many nodes and chunks; 100000 is the default and the most."),
		},
		Responses: h.responses(h.schema(Sharing{}), "200"),
	}, serveUncached(h.findSharedChunks))
}

func (h *Handler) findSharedChunks(r *http.Request) (*Sharing, error) {
	effort, err := strconv.Atoi(cmp.Or(r.URL.Query().Get("effort"), strconv.Itoa(maxCompared)))
	if err != nil || effort < 1 {
		return nil, badRequest("effort: give a positive number")
	}
	snapshot, err := h.snapshot(r)
	if err != nil {
		return nil, err
	}
	c, err := newChunkComparison(snapshot.Tree().WithContext(r.Context()), pathOf(r), min(effort, maxCompared))
	if err != nil {
		return nil, err
	}
	near := path.Dir("/" + trimSlashes(r.PathValue("path")))
	err = c.search(r.Context(), near, "")
	if err == nil && c.left >= 0 && near != "/" {
		err = c.search(r.Context(), "/", near+"/")
	}
	for i, own := range c.order {
		c.result.Chunks[i].Shared = own.seenIn != 0
	}
	return &c.result, err
}

// chunkComparison looks for the chunks of one file in others.
type chunkComparison struct {
	tree   stardust.Tree
	file   stardust.Record
	own    map[stardust.Digest]*ownChunk
	order  []*ownChunk
	left   int // nodes and chunks that may still be looked at; negative once one was refused
	result Sharing
	// appended says that the file has a small chunk such as appends produce. Then small files may share it too, and
	// their manifests must be read.
	appended bool
}

type ownChunk struct {
	bytes  int64 // the total size of the chunk's occurrences in the file
	seenIn int64 // the entity of the last other file found to have the chunk
}

func newChunkComparison(tree stardust.Tree, name string, effort int) (*chunkComparison, error) {
	file, err := nodes.Resolve(tree, name)
	if err != nil {
		return nil, err
	}
	if file.Kind != stardust.KindFile {
		return nil, badRequest("path: a directory has no chunks")
	}
	c := &chunkComparison{
		tree: tree, file: file, own: make(map[stardust.Digest]*ownChunk), left: effort,
		result: Sharing{Chunks: []SharedChunk{}, Files: []SharedFile{}, Copies: []string{}, Complete: true},
	}
	for piece, err := range core.Tree(tree).Chunks(file.Digest) {
		if err != nil {
			return nil, err
		}
		if len(c.order) == maxOwnChunks {
			c.result.Complete = false
			break
		}
		own := cmp.Or(c.own[piece.Digest], new(ownChunk))
		if piece.Size < chunk.Min && bits.OnesCount64(uint64(piece.Size)) == 1 {
			c.appended = true
		}
		own.bytes += piece.Size
		c.own[piece.Digest], c.order = own, append(c.order, own)
		c.result.Chunks = append(c.result.Chunks, SharedChunk{Size: piece.Size})
	}
	return c, nil
}

// spendEffort counts one node or chunk against the limit of work, and reports whether the comparison may go on.
func (c *chunkComparison) spendEffort() bool {
	if c.left--; c.left < 0 {
		c.result.Complete = false
	}
	return c.left >= 0
}

// search compares the files beneath a directory, except those whose paths begin with done.
// Paths are as the client sees them.
func (c *chunkComparison) search(ctx context.Context, directory, done string) error {
	start, err := nodes.Resolve(c.tree, grant.From(ctx).Path(directory))
	if err != nil {
		return err
	}
	for entry, err := range nodes.Walk(c.tree, start.Entity) {
		if err != nil {
			return err
		}
		name, other := path.Join(directory, entry.Path), entry.Record
		if done != "" && strings.HasPrefix(name, done) {
			continue // the earlier pass has counted this node
		}
		if !c.spendEffort() {
			break
		}
		if other.Kind == stardust.KindFile && other.Entity != c.file.Entity {
			if err := c.compare(name, other); err != nil {
				return err
			}
		}
	}
	return nil
}

// compare adds to the result which chunks one other file shares with the compared file.
func (c *chunkComparison) compare(name string, other stardust.Record) error {
	result := &c.result
	result.Compared++
	if other.Digest == c.file.Digest {
		if len(result.Copies) < maxListedFiles {
			result.Copies = append(result.Copies, name)
		}
		return nil
	}
	shared, err := c.sharedBytes(other)
	if shared > 0 {
		result.Files = append(result.Files, SharedFile{name, shared})
		slices.SortStableFunc(result.Files, func(a, b SharedFile) int { return cmp.Compare(b.Bytes, a.Bytes) })
		result.Files = result.Files[:min(len(result.Files), maxListedFiles)]
	}
	return err
}

// sharedBytes marks the chunks that another file has, and returns their size.
func (c *chunkComparison) sharedBytes(other stardust.Record) (shared int64, err error) {
	mark := func(digest stardust.Digest) {
		if own := c.own[digest]; own != nil && own.seenIn != other.Entity {
			own.seenIn = other.Entity
			shared += own.bytes
		}
	}
	if other.Size <= chunk.Min && !c.appended {
		mark(other.Digest) // it is a single chunk, so its manifest need not be read
		return shared, nil
	}
	for piece, err := range core.Tree(c.tree).Chunks(other.Digest) {
		if err != nil || !c.spendEffort() {
			return shared, err
		}
		mark(piece.Digest)
	}
	return shared, nil
}
