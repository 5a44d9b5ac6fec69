package history

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/treepath"
)

// Outcome says what an undo or a merge has changed.
type Outcome struct {
	// Commit is the revision that it made, or the last of several. It is zero if nothing was committed.
	Commit int64
	// Changes are in the order of their paths. Without a commit, a new node has no entity yet.
	Changes []Difference
}

// Conflict is a path at which two changes contradict each other.
type Conflict struct {
	// Path is relative to the merged directories, which are "." themselves. For an undo it is as in a [Change].
	Path string `json:"path"`
	// Source says what the merge's source or the undone commit did, such as "removed it". Target says what the merge's
	// target or later commits did. Both are words for people, and may change.
	Source string `json:"source"`
	Target string `json:"target"`
}

// ConflictError is the cause of an error with [CodeChangedSince]. Get it with [errors.AsType].
type ConflictError struct {
	// Conflicts has one conflict for each path, in the order of the paths.
	Conflicts []Conflict
}

// Error implements error.
func (e *ConflictError) Error() string {
	if len(e.Conflicts) == 1 {
		return "1 conflict"
	}
	return fmt.Sprintf("%d conflicts", len(e.Conflicts))
}

// Paths returns the paths of the conflicts.
func (e *ConflictError) Paths() []string {
	paths := make([]string, len(e.Conflicts))
	for i, c := range e.Conflicts {
		paths[i] = c.Path
	}
	return paths
}

// maxConflictsInMessage is how many conflicts the message of an error describes.
const maxConflictsInMessage = 3

// conflictsError returns the error for some conflicts. Its message describes the first ones, and ends with advice.
func conflictsError(conflicts []Conflict, describe func(Conflict) string, advice string) error {
	slices.SortStableFunc(conflicts, func(a, b Conflict) int { return treepath.Compare(a.Path, b.Path) })
	conflicts = slices.CompactFunc(conflicts, func(a, b Conflict) bool { return a.Path == b.Path })
	var clauses []string
	for _, c := range conflicts[:min(len(conflicts), maxConflictsInMessage)] {
		clauses = append(clauses, describe(c))
	}
	message := strings.Join(append(clauses, advice), "; ")
	return &stardust.Error{Status: stardust.StatusConflict, Code: CodeChangedSince, Message: message, Err: &ConflictError{conflicts}}
}

// What one side of a conflict did.
const (
	didCreate = "created it"
	didRemove = "removed it"
	didWrite  = "changed its content"
	didPatch  = "changed its attributes"
	didMove   = "moved it"
)

func describeAttributeChange(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = strconv.Quote(name)
	}
	return "changed the attribute " + strings.Join(quoted, " and ")
}

func describeCreation(kind stardust.RecordKind) string { return "put a " + string(kind) + " there" }
