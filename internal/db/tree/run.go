package tree

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/ignore"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Each commit of a run writes the run's mark, as one attribute of the root directory for each
// destination. So a kept revision always tells how the last run into a destination ended.
const runPrefix = "stardust/run/"

// RunInfo is what a commit says about the run that it is part of. Its JSON form is the value
// of its attributes.
type RunInfo struct {
	ID           string   `json:"id"`
	Finished     bool     `json:"finished,omitempty"`
	Command      string   `json:"command,omitempty"`
	Host         string   `json:"host,omitempty"`
	Sources      []string `json:"sources,omitempty"`
	Destinations []string `json:"destinations,omitempty"`
	// Stepwise says that each commit of the run leaves a whole state. Each is then marked as
	// finished, and the last of them stands for the run.
	Stepwise bool `json:"stepwise,omitempty"`
	// Files are the first paths that a stepwise run has put to, at most MaxRunFiles.
	Files []string `json:"files,omitempty"`
	// Series names the job, in place of its host and paths.
	Series string `json:"series,omitempty"`
	// The next two are about the one destination whose note has the mark. Adds says that the run
	// leaves there what its sources lack. Owed are the earlier runs that none has made up for.
	Adds bool     `json:"adds,omitempty"`
	Owed []CutRun `json:"owed,omitempty"`
	// Excluded is what a finished import has left alone. Releases up to 0.9 record nothing.
	Excluded ignore.Exclusions `json:"excluded,omitempty"`
	// Late says that a replay has put the run after a newer one into the same destination.
	Late bool `json:"late,omitempty"`
	// A forget adds these; see retain.Decision.
	Ended     []retain.Key `json:"ended,omitempty"`
	PutBefore []retain.Key `json:"putBefore,omitempty"`
	RunCounts
}

// AttributeRescuing is set in the revisions that a repair has brought back.
const AttributeRescuing = "stardust/rescuing"

// AttributeRescued is set from the end of the first repair on; see docs/design/formats-catalog.md.
const AttributeRescued = "stardust/rescued"

// MaxRunFiles bounds a mark's Files, which each later commit of the run repeats.
const MaxRunFiles = 16

// AddFile adds a path to the Files of a stepwise run, if it is new and there is room.
func (m *RunInfo) AddFile(path string) {
	if m.Stepwise && len(m.Files) < MaxRunFiles && !slices.Contains(m.Files, path) {
		m.Files = append(m.Files, path)
	}
}

// OnlySource returns the source of a run that has one source and one destination, or "".
func (m *RunInfo) OnlySource() string {
	if len(m.Sources) != 1 || len(m.Destinations) != 1 {
		return ""
	}
	return m.Sources[0]
}

// RunCounts are a run's totals up to and including a commit.
type RunCounts struct {
	Commits int64 `json:"commits"`
	Nodes   int64 `json:"nodes,omitempty"`  // files and directories made, changed or removed
	Bytes   int64 `json:"bytes,omitempty"`  // of new chunks, as stored
	Failed  int64 `json:"failed,omitempty"` // things that it could not bring
}

// Attributes returns the names under which the mark is written.
func (m *RunInfo) Attributes() []string {
	if len(m.Destinations) == 0 {
		return []string{runPrefix}
	}
	names := make([]string, len(m.Destinations))
	for i, path := range m.Destinations {
		names[i] = fmt.Sprintf("%s%.8x", runPrefix, sha256.Sum256([]byte(path)))
	}
	return names
}

// IsRunAttribute reports whether an attribute of the root directory holds a RunInfo.
func IsRunAttribute(name string) bool { return strings.HasPrefix(name, runPrefix) }

// ParseRunInfo reads the value of such an attribute.
func ParseRunInfo(text []byte) (m RunInfo, err error) {
	if err := json.Unmarshal(text, &m); err != nil {
		return m, corrupt("the mark of a run: %v", err)
	}
	return m, nil
}

// RunRow is a mark, with the note that holds it.
type RunRow struct {
	catalog.AnnotationID
	RunInfo
}

// RunRows returns the marks that the history has, by the names of their notes and then by revision.
// A commit's mark comes once for each of its destinations.
func RunRows(v *catalog.View) (rows []RunRow, err error) {
	var bad error
	err = v.AttributeRows(catalog.Root, runPrefix, func(a *catalog.AttributeRow) bool {
		row := RunRow{AnnotationID: catalog.AnnotationID{Name: a.Name, Revision: a.Revision}}
		row.RunInfo, bad = ParseRunInfo(a.Value)
		rows = append(rows, row)
		return bad == nil
	})
	return rows, cmp.Or(err, bad)
}
