package api_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/client"
)

// pageClient is the Go client together with calls of the routes that only the web page uses.
type pageClient struct {
	*client.Client
	base string
	http *http.Client
}

func newClient(base string, options *client.Options) (*pageClient, error) {
	plain, err := client.New(base, options)
	c := &pageClient{plain, strings.TrimRight(base, "/"), http.DefaultClient}
	if options != nil {
		c.http = options.HTTP
	}
	return c, err
}

type request struct {
	method, path string
	query        url.Values
	header       http.Header
	body         io.Reader
}

// do makes a request, and turns a problem document into a *stardust.Error. The caller closes the body of the answer.
func (c *pageClient) do(ctx context.Context, r *request) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, r.method, c.base+r.path+"?"+r.query.Encode(), r.body)
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, r.header)
	resp, err := c.http.Do(req)
	if err != nil || resp.StatusCode < http.StatusBadRequest {
		return resp, err
	}
	defer resp.Body.Close()
	var problem struct{ Status, Code, Message string }
	err = json.NewDecoder(resp.Body).Decode(&problem)
	for status := stardust.StatusInvalidArgument; status <= stardust.StatusCanceled; status++ {
		if status.String() == problem.Status {
			return nil, &stardust.Error{Status: status, Code: problem.Code, Message: problem.Message}
		}
	}
	return nil, fmt.Errorf("%s with the problem %+v: %w", resp.Status, problem, err)
}

// call makes a request and decodes the answer, unless out is nil.
func (c *pageClient) call(ctx context.Context, r *request, out any) error {
	resp, err := c.do(ctx, r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if out == nil {
		return nil
	}
	return json.NewDecoder(resp.Body).Decode(out)
}

func (c *pageClient) post(ctx context.Context, path string, in, out any) error {
	text, err := json.Marshal(in)
	if err != nil {
		return err
	}
	header := http.Header{"Content-Type": {"application/json"}}
	return c.call(ctx, &request{method: http.MethodPost, path: path, header: header, body: bytes.NewReader(text)}, out)
}

// under returns the address of a path of the tree.
func under(route, path string) string {
	return (&url.URL{Path: "/v1/" + route + "/" + strings.Trim(path, "/")}).EscapedPath()
}

func setRevision(query url.Values, name string, revision int64) {
	if revision != 0 {
		query.Set(name, strconv.FormatInt(revision, 10))
	}
}

// CallDUST runs an operation by name with a request in DUST, and returns the answer in DUST.
func (c *pageClient) CallDUST(ctx context.Context, operation, dust string) (string, error) {
	const kind = "application/dust"
	header := http.Header{"Content-Type": {kind}, "Accept": {kind}}
	resp, err := c.do(ctx, &request{method: http.MethodPost, path: "/v1/objects/" + operation, header: header, body: strings.NewReader(dust)})
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}

// PatchAll changes the attributes of several nodes in one commit. It has the errors of [client.Client.Patch], and returns
// StatusConflict with the code "stale_attribute" if a value is not as expected.
func (c *pageClient) PatchAll(ctx context.Context, request *PatchRequest) error {
	return c.post(ctx, "/v1/patch", request, nil)
}

// PatchRequest says how [pageClient.PatchAll] changes attributes. The keys of its maps are the names of attributes.
type PatchRequest struct {
	// Paths has 1 to 40,000 files and directories.
	Paths []string `json:"paths"`
	// Patch is a merge patch (RFC 7396) for each node.
	Patch map[string]any `json:"patch,omitempty"`
	// Add has texts to append to an array that lacks them, and Remove has texts to take out. An attribute that loses
	// its last element is removed.
	Add    map[string][]string `json:"add,omitempty"`
	Remove map[string][]string `json:"remove,omitempty"`
	// Expected has the values that each node must still have. Nil stands for a missing attribute.
	Expected map[string]any `json:"expected,omitempty"`
	// Types says what an attribute's text in Patch is read as, or the texts in its array: "number", "boolean", "date",
	// "time" or "localTime". The texts are spelled as in a typed condition, such as 1250,50 or 31.12.2019.
	Types map[string]string `json:"types,omitempty"`
	// Zone is the time zone of those texts, such as Europe/Berlin. Empty means the server's.
	Zone string `json:"zone,omitempty"`
	// AnySpelling makes Remove ignore case and accents.
	AnySpelling bool `json:"anySpelling,omitempty"`
	// Seen is the revision since which the nodes must be unchanged, or zero.
	Seen int64 `json:"seen,omitempty"`
}

// Transactions returns at most limit (zero: 100) transactions from a revision
// on, oldest first.
func (c *pageClient) Transactions(ctx context.Context, from int64, limit int) (transactions []Transaction, err error) {
	query := url.Values{}
	setRevision(query, "from", from)
	if limit > 0 {
		query.Set("limit", strconv.Itoa(limit))
	}
	err = c.call(ctx, &request{method: http.MethodGet, path: "/v1/transactions", query: query}, &transactions)
	return transactions, err
}

// Fact is one thing that a commit wrote.
type Fact struct {
	Entity    int64
	Attribute string
	Value     json.RawMessage
	Retracted bool
}

// Transaction is what one commit wrote, fact by fact.
type Transaction struct {
	Revision int64
	Time     time.Time
	Facts    []Fact
}

// Search finds nodes beneath a path by a part of their names. complete reports
// whether there are no more.
func (c *pageClient) Search(ctx context.Context, path, name string, limit int) (found []client.Found, complete bool, err error) {
	var out struct {
		Found    []client.Found
		Complete bool
	}
	query := url.Values{"name": {name}}
	if limit > 0 {
		query.Set("limit", strconv.Itoa(limit))
	}
	err = c.call(ctx, &request{method: http.MethodGet, path: under("search", path), query: query}, &out)
	return out.Found, out.Complete, err
}

// Undo takes back what the commit of a revision did at and beneath a path. It returns
// StatusConflict if that has changed since, or was taken back already.
func (c *pageClient) Undo(ctx context.Context, revision int64, path string) error {
	return c.post(ctx, "/v1/undo", map[string]any{"revision": revision, "path": path}, nil)
}

// Uploads returns this client's unfinished uploads, least recently written first.
func (c *pageClient) Uploads(ctx context.Context) (list []Unfinished, err error) {
	err = c.call(ctx, &request{method: http.MethodGet, path: "/v1/uploads"}, &list)
	return list, err
}

// Unfinished is an upload that waits for more bytes.
type Unfinished struct {
	ID      string    `json:"id"`
	Path    string    `json:"path"`
	Size    int64     `json:"size"`    // of the whole, in bytes
	Offset  int64     `json:"offset"`  // how many bytes are safe
	Active  bool      `json:"active"`  // bytes are arriving now
	Expires time.Time `json:"expires"` // when it ends unless more bytes come

	Metadata map[string]string `json:"metadata"` // what its creator sent as Upload-Metadata
}

// Entry is a record with its modification time.
type Entry struct {
	stardust.Record
	Modified time.Time
	Symlink  bool
	// Attributes has the attribute that [ListingOptions.Select] names. Without that option it is nil.
	Attributes *stardust.Document `json:",omitempty"`
}

// UnmarshalJSON reads an entry.
func (e *Entry) UnmarshalJSON(text []byte) error {
	if err := json.Unmarshal(text, &e.Record); err != nil {
		return err
	}
	var rest client.Found // has an entry's other members
	err := json.Unmarshal(text, &rest)
	e.Modified, e.Symlink, e.Attributes = rest.Modified, rest.Symlink, rest.Attributes
	return err
}

// Listing is a part of a sorted directory.
type Listing struct {
	Revision           int64 // of the database; pass it as At for other parts
	Node               Entry // what is at the path; a file has no entries
	Count, Directories int   // all children, and the directories, which come first
	Bytes              int64 // of the files among them
	Incomplete         bool  // with At, and no Offset: a run at the path was unfinished then
	Entries            []Entry
	Names              []string // in place of Entries, if they were asked for
	Position           *int     // the offset of the child to find; nil if there is none
}

// ListingOptions select a part of a directory. Nil means the zero value.
type ListingOptions struct {
	// At is the revision; zero means the latest.
	At int64
	// Sort is "name", the default, which puts 2 before 10; "size"; or "time".
	Sort       string
	Descending bool
	// Offset children are skipped, and at most Limit returned (zero: 100).
	Offset, Limit int
	// Names asks for names alone, and Find for the position of one.
	Names bool
	Find  string
	// Select names an attribute to return with each entry.
	Select string
}

// Listing returns a part of a directory, in an order for people.
func (c *pageClient) Listing(ctx context.Context, path string, options *ListingOptions) (listing Listing, err error) {
	query := url.Values{}
	if o := options; o != nil {
		query = url.Values{
			"sort": {o.Sort}, "descending": {strconv.FormatBool(o.Descending)}, "offset": {strconv.Itoa(o.Offset)},
			"names": {strconv.FormatBool(o.Names)}, "find": {o.Find},
		}
		setRevision(query, "at", o.At)
		if o.Select != "" {
			query.Set("select", o.Select)
		}
		if o.Limit != 0 {
			query.Set("limit", strconv.Itoa(o.Limit))
		}
	}
	err = c.call(ctx, &request{method: http.MethodGet, path: under("listing", path), query: query}, &listing)
	return listing, err
}

// ArchiveOf opens some paths within a directory, at a revision (zero: the latest), as one
// stream of the format "tar" or "zip". The caller closes it.
func (c *pageClient) ArchiveOf(ctx context.Context, directory, format string, at int64, paths ...string) (io.ReadCloser, error) {
	only, _ := json.Marshal(paths) // never fails for strings
	query := url.Values{"format": {format}}
	setRevision(query, "at", at)
	resp, err := c.do(ctx, &request{
		method: http.MethodPost, path: under("archive", directory), query: query,
		header: http.Header{"Content-Type": {"application/x-www-form-urlencoded"}},
		body:   strings.NewReader(url.Values{"only": {string(only)}}.Encode()),
	})
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// Conditions are what the text of a search box means.
type Conditions struct {
	// Where and Name are for [client.FindOptions].
	Where []string
	Name  string
	// Words and Kind are for [client.FindOptions] too. Only [pageClient.ConditionsAsWords] sets them, Missing and Unmet.
	Words []string
	Kind  string
	// Attributes are the attributes that Where tests, and Missing are those of them that no file has.
	Attributes, Missing []string
	// Unmet are the comparisons of the other attributes that no file meets. One by != is given with the sign =.
	Unmet []struct{ Attribute, Sign, Value string }
	// Exclusions has a condition for each thing that Where asks to leave out.
	Exclusions []string
	// HasRange is true if a typed condition compares by order.
	HasRange bool
	// Revision is the revision in which the readings were tried.
	Revision int64
}

// Conditions returns the first reading of a search box's text that finds something beneath a path, at a revision
// (zero: the latest). It has the errors of [client.Client.Count].
func (c *pageClient) Conditions(ctx context.Context, path, text string, at int64) (conditions Conditions, err error) {
	err = c.call(ctx, searchBoxRequest("conditions", path, text, at), &conditions)
	return conditions, err
}

// ConditionsAsWords is like [pageClient.Conditions], but reads the text as the page does. What is no condition is words
// rather than a name, and conditions find only files.
func (c *pageClient) ConditionsAsWords(ctx context.Context, path, text string, at int64) (conditions Conditions, err error) {
	r := searchBoxRequest("conditions", path, text, at)
	r.query.Set("asWords", "true")
	err = c.call(ctx, r, &conditions)
	return conditions, err
}

// Suggestion is a way to finish the text of a search box.
type Suggestion struct {
	Text             string // the finished text
	Attribute, Value string // for people to read
	Count            int64  // the nodes that have the value, and meet the text's earlier conditions
}

// Suggestions returns up to eight values that finish a text such as "owner=a", the commonest first. Otherwise it is
// like [pageClient.Conditions].
func (c *pageClient) Suggestions(ctx context.Context, path, text string, at int64) (suggestions []Suggestion, err error) {
	err = c.call(ctx, searchBoxRequest("suggestions", path, text, at), &suggestions)
	return suggestions, err
}

func searchBoxRequest(route, path, text string, at int64) *request {
	query := url.Values{"text": {text}}
	setRevision(query, "at", at)
	return &request{method: http.MethodGet, path: under(route, path), query: query}
}

// RemoveAll removes files and directories with everything in them, in one commit.
func (c *pageClient) RemoveAll(ctx context.Context, paths ...string) error {
	return c.post(ctx, "/v1/remove", map[string]any{"paths": paths, "recursive": true}, nil)
}

// MoveInto moves files and directories into a directory in one commit, keeping their
// names.
func (c *pageClient) MoveInto(ctx context.Context, into string, paths ...string) error {
	return c.post(ctx, "/v1/move-into", map[string]any{"paths": paths, "into": into}, nil)
}

// CopyInto copies files and directories, as they were at a revision (zero: now), into a
// directory, keeping their names.
func (c *pageClient) CopyInto(ctx context.Context, into string, at int64, paths ...string) error {
	return c.post(ctx, "/v1/copy-into", map[string]any{"paths": paths, "at": at, "into": into}, nil)
}

// Tally says how many files some paths stand for.
type Tally struct {
	Files, Directories int64 // among the paths themselves
	FilesBeneath       int64 // beneath those directories, at any depth
}

// Tally counts the files that a removal, a move or a copy of 1 to 4,096 paths would take, at a revision (zero: now). It
// changes nothing, but needs an account that may write.
func (c *pageClient) Tally(ctx context.Context, at int64, paths ...string) (tally Tally, err error) {
	err = c.post(ctx, "/v1/tally", map[string]any{"paths": paths, "at": at}, &tally)
	return tally, err
}

// Outline says how much is in a directory and where its pages begin.
type Outline struct {
	Revision int64    `json:"revision"` // the database's latest revision, which the outline describes
	Count    int      `json:"count"`
	Bytes    int64    `json:"bytes"` // of the files among the children
	Step     int      `json:"step"`  // how many children a page has
	After    []string `json:"after"` // the name after which each page but the first begins
}

// Outline returns the outline of a directory at a revision; zero means the latest.
func (c *pageClient) Outline(ctx context.Context, path string, at int64) (outline Outline, err error) {
	query := url.Values{}
	setRevision(query, "at", at)
	err = c.call(ctx, &request{method: http.MethodGet, path: under("outline", path), query: query}, &outline)
	return outline, err
}

// Largest finds the largest files beneath a path. complete reports whether all files
// were looked at.
func (c *pageClient) Largest(ctx context.Context, path string, limit int) (found []client.Found, complete bool, err error) {
	var out struct {
		Found    []client.Found
		Complete bool
	}
	query := url.Values{"limit": {strconv.Itoa(limit)}}
	err = c.call(ctx, &request{method: http.MethodGet, path: under("largest", path), query: query}, &out)
	return out.Found, out.Complete, err
}

// GrowthPoint is the database after a commit.
type GrowthPoint struct {
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time"`
	Files    int64     `json:"files"`
	Bytes    int64     `json:"bytes"`   // total size of the files at that point
	Written  int64     `json:"written"` // of all versions up to then
}

// Growth tells how the database grew over its revisions. complete reports whether the
// last point is the present.
func (c *pageClient) Growth(ctx context.Context) (points []GrowthPoint, complete bool, err error) {
	var out struct {
		Points   []GrowthPoint
		Complete bool
	}
	err = c.call(ctx, &request{method: http.MethodGet, path: "/v1/growth"}, &out)
	return out.Points, out.Complete, err
}

// Sharing says which other files have a file's chunks.
type Sharing struct {
	Chunks   []SharedChunk // the file's first 8192, in order
	Files    []SharedFile  // up to eight of different content, those that share the most first
	Copies   []string      // the paths of up to eight files of the same content
	Compared int           // how many other files were looked at
	Complete bool          // every chunk was compared with every file that the client may see
}

// SharedChunk is a chunk of the file in question.
type SharedChunk struct {
	Size   int64 // in bytes
	Shared bool  // a file of different content has it too
}

// SharedFile is a file that has chunks of the file in question.
type SharedFile struct {
	Path  string
	Bytes int64 // how much of the file in question it has
}

// Sharing finds the files that share chunks with a file at a revision (zero: the latest).
// The server looks at no more than effort nodes and chunks (zero: its limit of 100,000).
func (c *pageClient) Sharing(ctx context.Context, path string, at int64, effort int) (sharing Sharing, err error) {
	query := url.Values{}
	setRevision(query, "at", at)
	if effort > 0 {
		query.Set("effort", strconv.Itoa(effort))
	}
	err = c.call(ctx, &request{method: http.MethodGet, path: under("sharing", path), query: query}, &sharing)
	return sharing, err
}
