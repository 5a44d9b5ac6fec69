package api

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/committed"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/gateway/staging"
)

// openAPIPath is the path of the OpenAPI document, without version and format.
const openAPIPath = "/v1/openapi"

// defaultMaxDocument bounds a request's document, in bytes.
const defaultMaxDocument = 16 << 20

// Content security policies for responses: browsers execute none of the content, and
// only this server's own pages embed it. A sandbox would keep a browser from showing a
// PDF, since the viewer is not part of this server's origin.
const (
	contentPolicy  = "default-src 'none'; frame-ancestors 'self'; sandbox"
	documentPolicy = "default-src 'none'; frame-ancestors 'self'; style-src 'unsafe-inline'"
)

// Options are the options of [New]. Nil means the zero value.
type Options struct {
	// MaxDocument bounds the JSON or DUST of a request, in bytes; zero means
	// 16 MiB.
	MaxDocument int64
	// MaxUpload bounds the body of one payload or file, in bytes; zero sets no
	// bound.
	MaxUpload int64
	// Uploads is a directory, for example beside the database, that holds resumable
	// uploads until they are complete. Empty disables resumable uploads.
	Uploads string
	// KeepUploads is how long an unfinished upload waits for more bytes; zero means
	// 24 hours.
	KeepUploads time.Duration
	// Closing, once closed, ends the streams of changes, which would otherwise
	// keep a server from shutting down. Nil never does.
	Closing <-chan struct{}
	// Logger gets the errors and causes that clients are not told; nil means none.
	Logger *slog.Logger
	// Site is the server around the handler; it may be nil.
	Site *Site
}

// Handler serves a database. It may be used concurrently. It ends with the
// requests that it serves; the database belongs to the caller, who closes it
// after the server.
type Handler struct {
	db      *stardust.DB
	options Options
	mux     *router
	api     huma.API
	times   committed.Times
	area    *staging.Area // holds resumable uploads; nil if they are disabled

	// documents has the paths that take a large document. documentBudget counts the large ones in memory.
	documents      map[string]documentRoute
	documentBudget *documentBudget

	answers   keptAnswers
	outlines  outlineCache
	sortCache sortCache
	growth    growthCache
}

// New returns the handler of a database, with paths that begin with /v1/.
func New(db *stardust.DB, options *Options) *Handler {
	h := &Handler{db: db, mux: new(router)}
	if options != nil {
		h.options = *options
	}
	if h.options.MaxDocument <= 0 {
		h.options.MaxDocument = defaultMaxDocument
	}
	if h.options.Logger == nil {
		h.options.Logger = slog.New(slog.DiscardHandler)
	}
	h.documents, h.documentBudget = make(map[string]documentRoute), newDocumentBudget(h.options.MaxDocument)
	config := huma.DefaultConfig("Stardust", "1")
	config.Info.Description = "Files for programs: immutable payloads by digest, a tree of files and directories, and every earlier version of it."
	config.OpenAPIPath = openAPIPath
	config.DocsPath, config.SchemasPath = "", "" // huma's documentation pages would load scripts from other sites
	config.CreateHooks = nil                     // no $schema member in answers
	config.Transformers = []huma.Transformer{problemTransformer}
	config.Components.SecuritySchemes = map[string]*huma.SecurityScheme{
		"token":    {Type: "http", Scheme: "bearer"},
		"password": {Type: "http", Scheme: "basic"},
	}
	config.Security = []map[string][]string{{"token": {}}, {"password": {}}, {}} // a server may need neither a token nor a password
	config.OnAddOperation = append(config.OnAddOperation, describeCommitHeader, describeKeyHeader)
	h.api = humago.New(h.mux, config)
	h.addCallRoutes()
	h.addPayloadRoutes()
	h.addFileRoutes()
	h.addAttributeRoutes()
	h.addUploadRoutes()
	h.addDirectoryRoutes()
	h.addBulkRoutes()
	h.addOutlineRoutes()
	h.addListingRoutes()
	h.addArchiveRoutes()
	h.addLargestFileRoutes()
	h.addSharedChunkRoutes()
	h.addGrowthRoutes()
	h.addHistoryRoutes()
	h.addCommitRoutes()
	h.addDeletedFileRoutes()
	h.addUndoRoutes()
	h.addChangeRoutes()
	h.addSearchRoutes()
	h.addCountRoutes()
	h.addTallyRoutes()
	h.addLocateRoutes()
	h.addMeanwhileRoutes()
	h.addValueRoutes()
	h.addSearchBoxRoutes()
	h.addPatchRoutes()
	h.addInfoRoutes()
	if site := h.options.Site; site != nil {
		h.addSiteRoutes(site)
	}
	h.mux.ServeMux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		writeProblem(w, r, &stardust.Error{Status: stardust.StatusNotFound, Op: "route", Message: "there is nothing at " + r.URL.Path + "; see /v1/openapi.json"})
	})
	return h
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// Anybody may have written what is stored: a browser must neither run it as a
	// page's script nor guess its type.
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Security-Policy", contentPolicy)
	w.Header().Set("Cross-Origin-Resource-Policy", "same-origin")
	w.Header().Set("Referrer-Policy", "no-referrer")
	h.Sweep()
	r = r.WithContext(context.WithValue(r.Context(), loggerKey{}, h.options.Logger)) // a copy, whose body may be replaced
	if err := checkURL(r.URL); err != nil {
		writeProblem(w, r, err)
		return
	}
	if route, ok := h.documents[r.URL.Path]; ok && r.Method == http.MethodPost {
		done, err := h.admitDocument(w, r, route)
		defer done()
		if err != nil {
			writeProblem(w, r, err)
			return
		}
	}
	serve := func(w http.ResponseWriter, r *http.Request) { h.mux.ServeHTTP(withCommitHeader(w, r)) }
	if r.Header.Get(keyHeader) != "" && takesKey(r.Method, r.URL.Path) {
		h.answers.serveOnce(w, r, serve)
		return
	}
	serve(w, r)
}

// Sweep removes expired uploads. Every request does so too; call it now and then to free
// their space while there are none.
func (h *Handler) Sweep() {
	if h.area != nil {
		h.area.Sweep()
	}
}

// OpenAPI returns the description of the interface, in JSON.
func (h *Handler) OpenAPI() ([]byte, error) { return h.api.OpenAPI().MarshalJSON() }

// Document returns the OpenAPI description as a value.
func (h *Handler) Document() *huma.OpenAPI { return h.api.OpenAPI() }

// router is a ServeMux that remembers its patterns, each of which the OpenAPI document must have.
type router struct {
	http.ServeMux

	patterns []string
}

// HandleFunc adds a route.
func (r *router) HandleFunc(pattern string, serve func(http.ResponseWriter, *http.Request)) {
	r.patterns = append(r.patterns, pattern)
	r.ServeMux.HandleFunc(pattern, serve)
}

// Info says what the database holds and what the client may do.
type Info struct {
	Name         string `json:"name,omitempty" doc:"The caller's name, if known."`
	Database     string `json:"database,omitempty" doc:"The database's name for people. A link is not told."`
	Databases    string `json:"databases,omitempty" doc:"The path of the list of the server's databases, if it has such a list."`
	Login        bool   `json:"login,omitempty" doc:"The server asks for an account or a token."`
	Write        bool   `json:"write" doc:"Changes are allowed."`
	Bounded      bool   `json:"bounded" doc:"Paths begin at a directory of the tree, or show one revision of it; calls by entity and digest are refused."`
	At           int64  `json:"at,omitempty" doc:"The only revision that is shown."`
	LastRevision int64  `json:"lastRevision"`
	Files        int64  `json:"files,omitempty" doc:"Omitted for a bounded client, as are all the figures that follow."`
	Directories  int64  `json:"directories,omitempty"`
	Payloads     int64  `json:"payloads,omitempty"`
	PayloadBytes int64  `json:"payloadBytes,omitempty" doc:"The size before deduplication."`
	Chunks       int64  `json:"chunks,omitempty"`
	ChunkBytes   int64  `json:"chunkBytes,omitempty" doc:"Shared chunks count once."`
	StoredBytes  int64  `json:"storedBytes,omitempty" doc:"The space that the chunks take in the file, after compression."`
	FileSize     int64  `json:"fileSize,omitempty" doc:"The size of the database file in bytes."`

	AttributeIndex bool `json:"attributeIndex" required:"false" doc:"The file has the index of plain values. A bounded client is always told false."`
	ElementIndex   bool `json:"elementIndex" required:"false" doc:"The file has the index of elements and members. A bounded client is always told false."`
}

type infoOutput struct{ Body Info }

func (h *Handler) addInfoRoutes() {
	huma.Register(h.api, huma.Operation{
		OperationID: "info", Method: http.MethodGet, Path: "/v1/info", Tags: []string{"database"},
		Summary:   "Say what the database holds and what the client may do.",
		Responses: map[string]*huma.Response{"default": h.problemResponse()},
	}, func(ctx context.Context, _ *struct{}) (*infoOutput, error) {
		info, err := h.info(ctx)
		if err != nil {
			return nil, problemOf(err)
		}
		return &infoOutput{info}, nil
	})
}

func (h *Handler) info(ctx context.Context) (Info, error) {
	g := grant.From(ctx)
	out := Info{Name: g.Name, Write: g.Write, Bounded: g.Bounded(), At: g.At}
	if site := h.options.Site; site != nil && !isShareLinkRequest(ctx) {
		out.Database, out.Login = site.Title, site.NeedsLogin
		if site.Prefix != site.Base {
			out.Databases = site.Base + "/"
		}
	}
	if out.Bounded {
		now, err := h.db.Snapshot()
		if err == nil {
			out.LastRevision = now.Revision()
		}
		return out, err
	}
	info, err := h.db.Info()
	if err != nil {
		return out, err
	}
	out.LastRevision, out.Files, out.Directories = info.LastRevision, info.Files, info.Directories
	out.Payloads, out.PayloadBytes = info.Payloads, info.PayloadBytes
	out.Chunks, out.ChunkBytes, out.StoredBytes = info.Chunks, info.ChunkBytes, info.StoredBytes
	out.FileSize = info.FileSize
	out.AttributeIndex, out.ElementIndex = info.AttributeIndex, info.ElementIndex
	return out, nil
}
