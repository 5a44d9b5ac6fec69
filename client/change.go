package client

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
)

// Change is what a commit did to one node.
type Change struct {
	Action string // created, changed, moved, removed or patched
	Entity int64
	Kind   stardust.RecordKind
	Path   string // after the commit, or before it when removed
	From   string // before the commit, when moved
	Size   int64
}

// Commit is what one transaction did.
type Commit struct {
	Revision int64
	Time     time.Time
	Changes  []Change
	More     int    // changes that were left out
	Author   string // the user or token that made it, if that is known
	// Attributes has, by the entity of a change, the names of the attributes that were set or removed.
	Attributes map[int64][]string
	// Merges has the paths of the merges that it made. Only those who see the whole database are told.
	Merges []struct{ Source, Target string }

	// Only [Client.Runs] sets these.
	First         int64 // the revision of the run's first commit
	Command, Host string
	Tags          []string
	Incomplete    bool // a run at the path was unfinished at Revision
	Message       string
	Counts        map[string]int // how many changes have each action, also those that were left out
}

// Commits returns the changes committed beneath a path before a revision (zero: now),
// newest first: at most limit (zero: 100), and fewer after thousands that changed nothing there.
func (c *Client) Commits(ctx context.Context, path string, before int64, limit int) (commits []Commit, err error) {
	return c.commits(ctx, path, before, limit, url.Values{})
}

// Runs is [Client.Commits] with one entry for all commits of a run, and one for each tagged revision.
// It also returns fewer after large runs.
func (c *Client) Runs(ctx context.Context, path string, before int64, limit int) ([]Commit, error) {
	return c.commits(ctx, path, before, limit, url.Values{"runs": {"true"}})
}

func (c *Client) commits(ctx context.Context, path string, before int64, limit int, query url.Values) (commits []Commit, err error) {
	setRevision(query, "before", before)
	if limit > 0 {
		query.Set("limit", strconv.Itoa(limit))
	}
	err = c.call(ctx, &request{method: http.MethodGet, path: under("commits", path), query: query}, &commits)
	return commits, err
}

// maxEvent bounds the size of one event, in bytes.
const maxEvent = 16 << 20

// Changes yields the changes committed beneath a path, from a revision on (zero: the
// next), until ctx ends. Any error, including a broken connection, ends the iteration;
// resume from the last commit's revision plus one.
func (c *Client) Changes(ctx context.Context, path string, from int64) iter.Seq2[Commit, error] {
	return func(yield func(Commit, error) bool) {
		query := url.Values{}
		setRevision(query, "from", from)
		resp, err := c.do(ctx, &request{method: http.MethodGet, path: under("changes", path), query: query})
		if err != nil {
			yield(Commit{}, err)
			return
		}
		defer func() { _ = resp.Body.Close() }()
		for commit, err := range readCommits(resp.Body) {
			if err == nil {
				if !yield(commit, nil) {
					return
				}
				continue
			}
			yield(Commit{}, transportError(ctx, err))
			return
		}
	}
}

// readCommits reads a stream of events. Its end is an error.
func readCommits(r io.Reader) iter.Seq2[Commit, error] {
	return func(yield func(Commit, error) bool) {
		lines := bufio.NewScanner(r)
		lines.Buffer(nil, maxEvent)
		event := ""
		for lines.Scan() {
			// One space after the colon is no part of the value.
			name, value, _ := strings.Cut(lines.Text(), ":")
			value = strings.TrimPrefix(value, " ")
			switch {
			case name == "":
				event = "" // an empty line ends an event; a comment stands alone
			case name == "event":
				event = value
			case name == "data" && event == "commit":
				var commit Commit
				err := json.Unmarshal([]byte(value), &commit)
				if !yield(commit, err) || err != nil {
					return
				}
			}
		}
		err := lines.Err()
		if err == nil {
			err = http.ErrServerClosed
		}
		yield(Commit{}, err)
	}
}
