package transfer

import (
	"errors"
	"fmt"
	"sync"
)

// Progress reports the progress of an import or export. Numbers only grow.
type Progress struct {
	Directories int64 // made, or there already
	Files       int64 // done, whatever the outcome was
	Bytes       int64 // the file content read or written so far
}

// Problem is a file or directory that was left out.
type Problem struct {
	Path    string // slash-separated
	Err     error
	Skipped bool // the file is of a kind that is never transferred; otherwise it failed
}

// maxProblems bounds the failures that a report keeps, and the skipped things;
// all are counted and given to the callback.
const maxProblems = 1000

// Report says what an import or export did. Its Bytes leave out those of files
// that failed halfway.
type Report struct {
	Progress
	Created   int64 // files made
	Updated   int64 // files given new content
	Unchanged int64 // files that had the content already
	Moved     int64 // files that an import found elsewhere, with their content
	Removed   int64 // files and directories
	Skipped   int64
	Failed    int64
	Revision  int64 // the latest revision at the end, or the one that was read
	// OtherMetadata counts what an export left with other permissions or times.
	OtherMetadata int64
	// Excluded counts what patterns and options left out. A directory counts once.
	Excluded int64
	// OutsideLinks counts the symbolic links that were stored, and lead out of the source.
	OutsideLinks int64
	// Omitted counts what an export wrote without its recorded metadata.
	Omitted Omitted
	// Ownerless counts the files that an export was to give their owners, and that have none recorded.
	Ownerless int64
	// RemovedNewer counts the removed local files that were modified after the last import of their directory.
	RemovedNewer int64
	// Problems are the first 1000 things that failed, and after them the first
	// 1000 that were skipped.
	Problems []Problem
}

// Options are what imports and exports have in common.
type Options struct {
	Workers  int // how many files are handled at a time, at least 1
	Progress func(Progress)
	Problem  func(Problem)
	Change   func(Change) // called for every change; may be nil
	DryRun   bool         // change nothing, and report what would change
	// Shown, if not nil, returns a path as problems name it.
	Shown func(path string) string
}

// Action is what a transfer did to a file or directory.
type Action string

// The actions.
const (
	ActionCreated Action = "created"
	ActionChanged Action = "changed"
	ActionMoved   Action = "moved"
	ActionRemoved Action = "removed"
)

// Change is something that a transfer did.
type Change struct {
	Action    Action
	Path      string // slash-separated
	From      string // the old path of a moved node
	Directory bool
}

// Collector gathers the report of a transfer under way. Its methods may be
// called concurrently; the callbacks run one at a time.
type Collector struct {
	Options Options

	mu      sync.Mutex
	report  Report
	skipped []Problem
	changes bool  // Changed has been called
	lost    int64 // bytes transferred for files that ultimately failed
}

// NewCollector returns a Collector for a transfer with these options.
func NewCollector(options Options) Collector { return Collector{Options: options} }

// Update changes the report and tells the caller.
func (c *Collector) Update(change func(*Report)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.report.Progress
	change(&c.report)
	if c.Options.Progress != nil && c.report.Progress != before {
		c.Options.Progress(c.report.Progress)
	}
}

// Failed reports something that could not be transferred.
func (c *Collector) Failed(path string, err error) { c.Problem(Problem{path, err, false}) }

// Skip reports something of a kind that is never transferred.
func (c *Collector) Skip(path string, why error) { c.Problem(Problem{path, why, true}) }

// Problem reports something that was left out.
func (c *Collector) Problem(p Problem) {
	if c.Options.Shown != nil {
		p.Path = c.Options.Shown(p.Path)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	count, list := &c.report.Failed, &c.report.Problems
	if p.Skipped {
		count, list = &c.report.Skipped, &c.skipped
	}
	*count++
	if len(*list) < maxProblems {
		*list = append(*list, p)
	}
	if c.Options.Problem != nil {
		c.Options.Problem(p)
	}
}

// Changed tells the caller of a change.
func (c *Collector) Changed(change Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changes = true
	if c.Options.Change != nil {
		c.Options.Change(change)
	}
}

// ChangedAnything reports whether changed was called.
func (c *Collector) ChangedAnything() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changes
}

// Exclude counts something that is left out on purpose.
func (c *Collector) Exclude() { c.Update(func(r *Report) { r.Excluded++ }) }

// Done adds a file to the report by its outcome.
func (c *Collector) Done(o Outcome) {
	c.Update(func(r *Report) {
		r.Files++
		switch o {
		case Created:
			r.Created++
		case Updated:
			r.Updated++
		case Unchanged:
			r.Unchanged++
		case Moved:
			r.Moved++
		}
	})
}

// Lose takes back bytes of a file that failed. Progress, which only grows, counts
// them; the report does not.
func (c *Collector) Lose(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lost += bytes
}

// Finish returns the report. No other method may be called after it.
func (c *Collector) Finish() *Report {
	c.report.Bytes -= c.lost
	c.report.Problems = append(c.report.Problems, c.skipped...)
	return &c.report
}

// Write counts bytes that pass.
func (c *Collector) Write(p []byte) (int, error) {
	c.Update(func(r *Report) { r.Bytes += int64(len(p)) })
	return len(p), nil
}

// Outcome is what became of one file or directory.
type Outcome int

const (
	// Failed means that it was left out; a problem says why.
	Failed Outcome = iota
	// Created means that it is new.
	Created
	// Updated means that it existed and has new content.
	Updated
	// Unchanged means that it was already up to date.
	Unchanged
	// Moved means that it was elsewhere in the tree, with the same content.
	Moved
)

// ErrChanged says that a file was stored while it changed.
var ErrChanged = errors.New("kept changing while it was read; what was stored may mix old and new content")

// SourceError is an error of a file that is being read, not of the database.
type SourceError struct{ Err error }

func (s *SourceError) Error() string { return s.Err.Error() }

// Unwrap returns the file's own error.
func (s *SourceError) Unwrap() error { return s.Err }

// NoSourceError says that none of several sources can be imported.
type NoSourceError struct {
	Count int
	First error // why the first source cannot be imported
}

func (e *NoSourceError) Error() string {
	return fmt.Sprintf("none of the %d sources can be imported; the first is %v", e.Count, e.First)
}

// Unwrap returns the error of the first source.
func (e *NoSourceError) Unwrap() error { return e.First }
