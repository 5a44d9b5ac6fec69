package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
)

// Growth says how a database grew.
type Growth struct {
	Points   []GrowthPoint `json:"points" nullable:"false" doc:"In order of revision; at most a few hundred."`
	Complete bool          `json:"complete" doc:"The last point is the present. Ask again for what follows."`
}

// GrowthPoint is the database after a commit.
type GrowthPoint struct {
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time" doc:"By the writer's clock."`
	Files    int64     `json:"files" doc:"How many files there were."`
	Bytes    int64     `json:"bytes" doc:"Their sizes, added up."`
	Written  int64     `json:"written" doc:"The sizes of all versions of all files up to then, added up."`
}

// maxPoints bounds the points of the database's growth chart. Beyond it, every second point is
// dropped.
const maxPoints = 400

// attributeDigest is the attribute whose facts say that a file has new content.
const attributeDigest = "stardust/object/digest"

// growthCache caches the database's growth over the commits read so far. A request reads only newer commits, unless a
// forget has changed the history.
type growthCache struct {
	mu     sync.Mutex
	now    GrowthPoint
	points []GrowthPoint
	every  int // commits per point kept
	since  int // commits since the last point

	payloadBytes int64 // the size of all payloads at the last request
	oldest       int64 // the first kept revision at the last request
}

func (h *Handler) addGrowthRoutes() {
	h.addRawRoute(huma.Operation{
		OperationID: "growth", Method: http.MethodGet, Path: "/v1/growth", Tags: []string{"database"},
		Summary:     "Say how the database grew over its revisions.",
		Description: "The history is read once, for ten seconds at most a request, and remembered.",
		Responses:   h.responses(h.schema(Growth{}), "200"),
	}, serveUncached(h.readGrowth))
}

// readGrowth returns how the database has grown, after adding the commits that the cache lacks.
func (h *Handler) readGrowth(r *http.Request) (*Growth, error) {
	ctx := r.Context()
	if err := requireWholeTree(ctx); err != nil {
		return nil, err
	}
	g := &h.growth
	g.mu.Lock()
	defer g.mu.Unlock()
	info, err := h.db.Info()
	if err != nil {
		return nil, err
	}
	if h.isGrowthStale(g) || g.every == 0 || info.PayloadBytes < g.payloadBytes {
		g.now, g.points, g.every, g.since = GrowthPoint{}, nil, 1, 0
	}
	g.payloadBytes = info.PayloadBytes
	until := time.Now().Add(maxSearchTime) //nolint:forbidigo // bounds the work, decides nothing
	complete := true
	for t, err := range h.db.Tree().Commits(g.now.Revision + 1) {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return nil, err
		}
		if err := h.countGrowth(ctx, &t); err != nil {
			return nil, err
		}
		if g.since++; g.since == g.every {
			g.since = 0
			g.addPoint()
		}
		if time.Now().After(until) { //nolint:forbidigo // only limits the work
			complete = false
			break
		}
	}
	out := &Growth{Points: append([]GrowthPoint{}, g.points...), Complete: complete}
	if n := len(out.Points); g.now.Revision > 0 && (n == 0 || out.Points[n-1].Revision != g.now.Revision) {
		out.Points = append(out.Points, g.now)
	}
	return out, nil
}

// isGrowthStale reports whether the oldest revision that was read has been forgotten since.
func (h *Handler) isGrowthStale(g *growthCache) bool {
	first, err := h.db.KeptFrom(1)
	if err != nil {
		return false // the database has no revision yet
	}
	was := g.oldest
	g.oldest = first.Revision()
	return was != g.oldest
}

func (g *growthCache) addPoint() {
	g.points = append(g.points, g.now)
	if len(g.points) < maxPoints {
		return
	}
	for i := range maxPoints / 2 {
		g.points[i] = g.points[2*i+1]
	}
	g.points, g.every = g.points[:maxPoints/2], g.every*2
}

// countGrowth adds a commit's changes of files and bytes to the cached growth.
func (h *Handler) countGrowth(ctx context.Context, t *stardust.Commit) error {
	before, after, err := h.treesBeforeAndAfter(ctx, t)
	if err != nil {
		return err
	}
	g := h.growth.now
	seen := make(map[int64]bool)
	for i := range t.Facts {
		fact := &t.Facts[i]
		if fact.Attribute != attributeDigest || seen[fact.Entity] {
			continue
		}
		seen[fact.Entity] = true
		was, err := fileOrNil(before, fact.Entity)
		if err != nil {
			return err
		}
		is, err := fileOrNil(after, fact.Entity)
		if err != nil {
			return err
		}
		if was != nil {
			g.Files--
			g.Bytes -= was.Size
		}
		if is != nil {
			g.Files++
			g.Bytes += is.Size
			g.Written += is.Size
		}
	}
	g.Revision, g.Time = t.ID, t.Time.UTC()
	h.growth.now = g
	return nil
}

// treesBeforeAndAfter returns the trees before and after a transaction, as far as they were
// not forgotten.
func (h *Handler) treesBeforeAndAfter(ctx context.Context, t *stardust.Commit) (before, after stardust.Tree, err error) {
	old, err := h.db.KeptBefore(t.ID)
	if err != nil {
		return before, after, err
	}
	now, err := h.db.KeptFrom(t.ID)
	if err != nil {
		return before, after, err
	}
	return old.Tree().WithContext(ctx), now.Tree().WithContext(ctx), nil
}

// fileOrNil returns an entity's record, or nil if the entity is missing or is a directory.
func fileOrNil(tree stardust.Tree, entity int64) (*stardust.Record, error) {
	record, err := tree.Get(entity)
	if isNotFound(err) || err == nil && record.Kind != stardust.KindFile {
		return nil, nil
	}
	return &record, err
}

func (h *Handler) addLargestFileRoutes() {
	h.addRawRoute(huma.Operation{
		OperationID: "largest", Method: http.MethodGet, Path: "/v1/largest/{path}", Tags: []string{"files"},
		Summary:     "List the largest files beneath a path, the largest first.",
		Description: "It looks at every file, for ten seconds at most, and says whether it has seen all.",
		Parameters:  []*huma.Param{pathParam(), atParam(), queryParam("limit", integerSchema(1), "The most to return; the default is 20.")},
		Responses:   h.responses(h.schema(Findings{}), "200"),
	}, serveUncached(h.listLargestFiles))
}

func (h *Handler) listLargestFiles(r *http.Request) (*findings, error) {
	limit, err := limitOf(r.URL.Query(), 20)
	if err != nil {
		return nil, err
	}
	tree, record, err := h.resolve(r)
	if err != nil {
		return nil, err
	}
	var best []stardust.Entry
	bySize := func(a, b stardust.Entry) int {
		return cmp.Or(cmp.Compare(b.Record.Size, a.Record.Size), cmp.Compare(a.Path, b.Path))
	}
	complete, err := walk(r.Context(), tree, record, func(entry stardust.Entry) bool {
		if entry.Record.Kind == stardust.KindFile && (len(best) < limit || bySize(entry, best[limit-1]) <= 0) {
			at, _ := slices.BinarySearchFunc(best, entry, bySize)
			best = slices.Insert(best, at, entry)
			best = best[:min(len(best), limit)]
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	result := &findings{Found: []found{}, Complete: complete}
	for _, entry := range best {
		result.Found = append(result.Found, found{Path: "/" + entry.Path, Record: entry.Record})
	}
	return result, nil
}

// walk visits a node and what is beneath it, for as long as a search may take or until
// see has seen enough. It reports whether it visited everything.
func walk(ctx context.Context, tree stardust.Tree, node stardust.Record, see func(stardust.Entry) (more bool)) (all bool, err error) {
	bounded, cancel := context.WithTimeout(ctx, maxSearchTime)
	defer cancel()
	for entry, err := range nodes.Walk(tree.WithContext(bounded), node.Entity) {
		switch {
		case err != nil && isTimeUp(bounded) && ctx.Err() == nil:
			return false, nil
		case err != nil:
			return false, err
		case !see(entry):
			return false, nil
		}
	}
	return true, nil
}

// Outline says how much is in a directory and where its pages begin, so that a
// client can show any part of a large one.
type Outline struct {
	Revision int64    `json:"revision" doc:"The revision of the database that this describes."`
	Count    int      `json:"count" doc:"How many children there are."`
	Bytes    int64    `json:"bytes" doc:"The sizes of the files among them, added up."`
	Step     int      `json:"step" doc:"How many children a page has."`
	After    []string `json:"after" nullable:"false" doc:"The name after which each page but the first begins, for file-read's after."`
}

// outlineStep is how many children a page of a directory's outline has.
const outlineStep = 1000

// maxOutlines bounds how many directory outlines are cached.
const maxOutlines = 8

// outlineCache caches the outlines of the most recently requested directories: clients ask
// again when they scroll, and a million children take a second.
type outlineCache struct {
	mu   sync.Mutex
	keys []outlineKey // the oldest first
	byID map[outlineKey]*Outline
}

type outlineKey struct{ entity, revision int64 }

func (o *outlineCache) find(key outlineKey) *Outline {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.byID[key]
}

func (o *outlineCache) add(key outlineKey, outline *Outline) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byID == nil {
		o.byID = make(map[outlineKey]*Outline)
	}
	if o.byID[key] != nil {
		return
	}
	if len(o.keys) == maxOutlines {
		delete(o.byID, o.keys[0])
		o.keys = o.keys[1:]
	}
	o.keys, o.byID[key] = append(o.keys, key), outline
}

func (h *Handler) addOutlineRoutes() {
	h.addRawRoute(huma.Operation{
		OperationID: "outline", Method: http.MethodGet, Path: "/v1/outline/{path}", Tags: []string{"files"},
		Summary:     "Say how many children a directory has and where pages of a thousand begin.",
		Description: "With it, a client shows any part of a large directory: the page that begins after a name of this document is file-read with after and limit=1000.",
		Parameters:  []*huma.Param{pathParam(), atParam()},
		Responses:   h.responses(h.schema(Outline{}), "200"),
	}, serveUncached(h.directoryOutline))
}

func (h *Handler) directoryOutline(r *http.Request) (*Outline, error) {
	snapshot, err := h.snapshot(r)
	if err != nil {
		return nil, err
	}
	tree := snapshot.Tree().WithContext(r.Context())
	directory, err := nodes.Resolve(tree, pathOf(r))
	if err != nil {
		return nil, err
	}
	if directory.Kind != stardust.KindDirectory {
		return nil, badRequest("path: it is a file")
	}
	key := outlineKey{directory.Entity, snapshot.Revision()}
	if known := h.outlines.find(key); known != nil {
		return known, nil
	}
	outline := &Outline{Revision: key.revision, Step: outlineStep, After: []string{}}
	last := ""
	for child, err := range tree.Children(directory.Entity) {
		if err != nil {
			return nil, err
		}
		if outline.Count > 0 && outline.Count%outlineStep == 0 {
			outline.After = append(outline.After, last)
		}
		outline.Count++
		outline.Bytes += child.Size
		last = child.Name
	}
	h.outlines.add(key, outline)
	return outline, nil
}
