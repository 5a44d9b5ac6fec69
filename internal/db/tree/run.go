package tree

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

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
	// Origins has where a finished import's files came from, by the [retain.PathKey] of the destination; see AllOrigins.
	Origins map[retain.Key]retain.Origin `json:"origins,omitempty"`
	// Date is when the run was made, if the user has given that or IsReplayed is set. The commits of a replayed run
	// have the time of the replay, and those of another run have its Date.
	Date       time.Time `json:"date,omitzero"`
	IsReplayed bool      `json:"replayed,omitempty"`
	// Replaces says that the run has imported a file over another.
	Replaces bool `json:"replaces,omitempty"`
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
	RanBefore []retain.Key `json:"putBefore,omitempty"`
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

// AllOrigins returns Origins, with what is known of the destinations for which the run has recorded none.
func (m *RunInfo) AllOrigins() map[retain.Key]retain.Origin {
	var known retain.Origin
	switch {
	case len(m.Sources) == 1 && len(m.Destinations) == 1:
		known.Source = retain.PathKey(m.Sources[0])
	case len(m.Sources) == 0 && m.Command != "import": // its files came from a stream or a program
		known.FileSystem = retain.NoUUID
	}
	all := make(map[retain.Key]retain.Origin, len(m.Destinations))
	for _, path := range m.Destinations {
		key := retain.PathKey(path)
		all[key] = cmp.Or(m.Origins[key], known)
	}
	return all
}

// ForRetention returns what the rules of retention must know of the run.
func (m *RunInfo) ForRetention() *retain.Run {
	return &retain.Run{
		ID: m.ID, Finished: m.Finished, Series: m.Series, Ended: m.Ended, Date: m.Date, OnlyAdds: m.Adds && !m.Replaces,
		Host: m.Host, Destinations: m.Destinations, Files: m.Files, Sources: m.Sources, Origins: m.AllOrigins(),
	}
}

// CommitTime returns the time that the run's commits get, or zero for the present.
func (m *RunInfo) CommitTime() time.Time {
	if m.IsReplayed {
		return time.Time{}
	}
	return m.Date
}

// SetReplayed prepares the info of a run that was committed at some time for its replay. A date that the user has
// given goes on to date its commits.
func (m *RunInfo) SetReplayed(committed time.Time) {
	if m.Date.IsZero() {
		m.Date, m.IsReplayed = committed.UTC(), true
	}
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
		names[i] = runPrefix + string(retain.PathKey(path))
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

// DateOfReplayedRun returns the Date in the value of such an attribute if the run was replayed, and otherwise committed.
func DateOfReplayedRun(text []byte, committed time.Time) time.Time {
	if !bytes.Contains(text, []byte(`"replayed":true`)) { // saves parsing most values
		return committed
	}
	m, _ := ParseRunInfo(text) // a damaged value has no date
	return cmp.Or(m.Date, committed).In(committed.Location())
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
		row := RunRow{Name: a.Name, Revision: a.Revision}
		row.RunInfo, bad = ParseRunInfo(a.Value)
		rows = append(rows, row)
		return bad == nil
	})
	return rows, cmp.Or(err, bad)
}
