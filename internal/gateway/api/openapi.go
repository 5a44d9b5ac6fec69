package api

import (
	"net/http"
	"reflect"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust/internal/gateway/accounts"
)

// addRawRoute puts an operation into the OpenAPI document and serves it with a
// plain HTTP handler, for bodies that stream and paths of several segments,
// which OpenAPI lacks.
func (h *Handler) addRawRoute(op huma.Operation, serve http.HandlerFunc) {
	h.api.OpenAPI().AddOperation(&op)
	h.mux.HandleFunc(op.Method+" "+strings.Replace(op.Path, "{path}", "{path...}", 1), func(w http.ResponseWriter, r *http.Request) {
		if err := checkQuery(r.URL.Query(), op.Parameters); err != nil {
			writeProblem(w, r, err)
			return
		}
		serve(w, r)
	})
}

func pathParam() *huma.Param {
	return &huma.Param{
		Name: "path", In: "path", Required: true, Schema: &huma.Schema{Type: "string"},
		Description: "Names separated by slashes; empty for the root directory.",
	}
}

func atParam() *huma.Param {
	return queryParam("at", revisionSchema(), "Read the tree as it was at this revision; 0 means now.")
}

func queryParam(name string, schema *huma.Schema, description string) *huma.Param {
	return &huma.Param{Name: name, In: "query", Schema: schema, Description: description}
}

func headerParam(name string) *huma.Param {
	return &huma.Param{Name: name, In: "header", Schema: &huma.Schema{Type: "string"}}
}

func integerSchema(least float64) *huma.Schema {
	return &huma.Schema{Type: "integer", Format: "int64", Minimum: &least}
}

// binaryContent describes a body of raw bytes, with the type application/octet-stream or any of others.
func binaryContent(others ...string) map[string]*huma.MediaType {
	content := make(map[string]*huma.MediaType)
	for _, kind := range append(others, binaryType) {
		content[kind] = &huma.MediaType{Schema: &huma.Schema{Type: "string", Format: "binary"}}
	}
	return content
}

// bytesResponses describes the responses of a route that serves raw bytes, with ranges.
func (h *Handler) bytesResponses(description string) map[string]*huma.Response {
	return map[string]*huma.Response{
		"200":     {Description: description, Content: binaryContent()},
		"206":     {Description: "The range or ranges asked for", Content: binaryContent("multipart/byteranges")},
		"304":     {Description: "The client has it already"},
		"default": h.problemResponse(),
	}
}

// documentContent describes a body of a schema, as JSON or DUST. Generators join the types of all formats, so one without a
// schema would leave the whole body untyped.
func documentContent(schema *huma.Schema) map[string]*huma.MediaType {
	return map[string]*huma.MediaType{typeJSON: {Schema: schema}, typeDUST: {Schema: schema}}
}

// responses describes the responses of an operation that answers with a document, or with no body if schema is nil.
func (h *Handler) responses(schema *huma.Schema, statuses ...string) map[string]*huma.Response {
	responses := map[string]*huma.Response{"default": h.problemResponse()}
	for _, status := range statuses {
		responses[status] = &huma.Response{Description: "Done"}
		if schema != nil {
			responses[status].Content = documentContent(schema)
		}
	}
	return responses
}

// headerResponses describes the responses of an operation that answers only with headers.
func (h *Handler) headerResponses(status string, names ...string) map[string]*huma.Response {
	responses := h.responses(nil, status)
	responses[status].Headers = make(map[string]*huma.Header)
	for _, name := range names {
		responses[status].Headers[name] = &huma.Header{Schema: &huma.Schema{Type: "string"}}
	}
	return responses
}

func (h *Handler) problemResponse() *huma.Response {
	return &huma.Response{Description: "An error", Content: map[string]*huma.MediaType{typeProblem: {Schema: h.schema(Problem{})}}}
}

// The types below describe documents for the OpenAPI document; the documents
// themselves are read and written by the database, as docs/reference/objects.md has them.

// Digest is a payload's or chunk's digest.
type Digest struct {
	SHA256 string `json:"#sha256" pattern:"^[0-9a-fA-F]{64}$" doc:"The SHA-256, 64 hexadecimal digits in either case."`
}

// Record describes a node of the tree.
type Record struct {
	Entity   int64   `json:"entity" doc:"The node's entity."`
	Parent   int64   `json:"parent" doc:"The parent directory's entity, 0 for the root."`
	Revision int64   `json:"revision" doc:"The transaction that last changed the node."`
	Name     string  `json:"name" maxLength:"4096"`
	Kind     string  `json:"kind" enum:"file,directory"`
	Size     *int64  `json:"size,omitempty" doc:"A file's size in bytes."`
	Digest   *Digest `json:"digest,omitempty" doc:"A file's payload."`
}

// TimedRecord is a record in a listing.
type TimedRecord struct {
	Record
	Time *time.Time `json:"time,omitempty" doc:"When the node last changed, by the writer's clock; with times=true."`
}

// Chunk is a piece of a payload.
type Chunk struct {
	Digest Digest `json:"digest"`
	Size   int64  `json:"size"`
}

// Manifest lists the chunks of a payload.
type Manifest struct {
	Digest Digest  `json:"digest"`
	Size   int64   `json:"size"`
	Chunks []Chunk `json:"chunks,omitempty"`
}

// Published is the result of an upload.
type Published struct {
	Digest       Digest `json:"digest"`
	Size         int64  `json:"size"`
	Deduplicated bool   `json:"deduplicated" doc:"An equal payload was published already."`
}

// Node is a file or directory to create.
type Node struct {
	Name   string  `json:"name" maxLength:"4096"`
	Parent int64   `json:"parent,omitempty" doc:"The parent directory's entity, 0 for the root."`
	Under  int64   `json:"under,omitempty" doc:"The one-based position of an earlier directory of the request."`
	Digest *Digest `json:"digest,omitempty" doc:"A file's payload; without it the node is a directory."`
}

type (
	entityRequest struct {
		Entity int64 `json:"entity"`
	}
	lookupRequest struct {
		Parent int64  `json:"parent"`
		Name   string `json:"name"`
	}
	childrenRequest struct {
		Parent int64 `json:"parent"`
	}
	digestRequest struct {
		Digest Digest `json:"digest"`
	}
	createRequest struct {
		Nodes []Node `json:"nodes" minItems:"1" maxItems:"4096"`
	}
	updateRequest struct {
		Entity           int64  `json:"entity"`
		Digest           Digest `json:"digest"`
		ExpectedRevision int64  `json:"expectedRevision" doc:"The revision that the node must still have; 0 skips the check."`
	}
	moveEntityRequest struct {
		Entity           int64  `json:"entity"`
		Parent           int64  `json:"parent"`
		Name             string `json:"name"`
		ExpectedRevision int64  `json:"expectedRevision" doc:"The revision that the node must still have; 0 skips the check."`
		Replace          bool   `json:"replace" doc:"Replace a node of the same kind at the destination."`
	}
	removeEntityRequest struct {
		Entity           int64 `json:"entity"`
		ExpectedRevision int64 `json:"expectedRevision" doc:"The revision that the node must still have; 0 skips the check."`
	}
)

func (h *Handler) schema(of any) *huma.Schema {
	return h.api.OpenAPI().Components.Schemas.Schema(reflect.TypeOf(of), true, "")
}

// Site is the server around a handler; package server provides it. With one, the handler
// also serves logins and share links, and describes the server's own routes.
type Site struct {
	// Accounts keeps the links; without it there are none.
	Accounts *accounts.File
	// Working returns those of some stored links whose targets are still there. Nil means all.
	Working func([]accounts.Link) []accounts.Link
	// Database is the database's name, where the server has several.
	Database string
	// Title is the database's name for people, also where the server has only one. It may be empty.
	Title string
	// NeedsLogin is true if the server asks for an account or a token.
	NeedsLogin bool
	// DatabaseID returns the [accounts.Link.DatabaseID] of the database's links. Nil means that they have none.
	DatabaseID func() (string, error)
	// Base is what the server's paths begin with, and Prefix what precedes the handler's.
	// Neither ends in a slash.
	Base, Prefix string
	// Now is the clock. It must be set.
	Now func() time.Time
	// LogIn and LogOut answer the requests that begin and end a session. They must be set.
	LogIn  func(w http.ResponseWriter, r *http.Request, login Login)
	LogOut http.HandlerFunc
}

// Login is the request for a session.
type Login struct {
	User     string `json:"user"`
	Password string `json:"password"`
}

// SessionPath is where sessions begin and end. Its requests need no grant.
const SessionPath = "/v1/session"

func (h *Handler) addSiteRoutes(site *Site) {
	if site.Prefix != "" {
		h.Document().Servers = []*huma.Server{{URL: site.Prefix}}
	}
	h.addSessionRoutes(site)
	h.addShareRoutes()
	for _, version := range []string{"", "-3.0"} {
		for _, format := range []string{"json", "yaml"} {
			id := "openapi" + strings.ReplaceAll(version, ".", "") + "-" + format
			h.Document().AddOperation(h.textOperation(id, openAPIPath+version+"."+format, "application/openapi+"+format, "Describe this interface."))
		}
	}
	for _, route := range [][2]string{
		{"healthz", "Say that the process is alive."},
		{"readyz", "Say whether the server takes requests."},
		{"metrics", "Read Prometheus metrics; the caller must have access to the whole database."},
	} {
		op := h.textOperation(route[0], "/"+route[0], "text/plain", route[1])
		if site.Prefix != site.Base {
			op.Servers = []*huma.Server{{URL: site.Base + "/"}}
		}
		h.Document().AddOperation(op)
	}
}

// textOperation describes a GET that huma or the server answers.
func (h *Handler) textOperation(id, path, contentType, summary string) *huma.Operation {
	responses := h.responses(nil, "200")
	responses["200"].Content = map[string]*huma.MediaType{contentType: {}}
	return &huma.Operation{OperationID: id, Method: http.MethodGet, Path: path, Tags: []string{"server"}, Summary: summary, Responses: responses}
}

func (h *Handler) addSessionRoutes(site *Site) {
	schema := h.schema(Login{})
	h.addRawRoute(huma.Operation{
		OperationID: "session-begin", Method: http.MethodPost, Path: SessionPath, Tags: []string{"access"},
		Summary:     "Log in with a password.",
		Description: "The cookie in the answer stands for the user for twelve hours.",
		RequestBody: jsonBody(schema), Responses: h.headerResponses("204", "Set-Cookie"),
	}, func(w http.ResponseWriter, r *http.Request) {
		var login Login
		if err := h.readSmallJSON(w, r, schema, &login); err != nil {
			writeProblem(w, r, err)
			return
		}
		site.LogIn(w, r, login)
	})
	h.addRawRoute(huma.Operation{
		OperationID: "session-end", Method: http.MethodDelete, Path: SessionPath, Tags: []string{"access"},
		Summary: "Log out.", Responses: h.responses(nil, "204"),
	}, site.LogOut)
}
