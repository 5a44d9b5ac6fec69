package tree

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// inferredPrefix begins the names of the annotations of a replayed commit that has the moves of an import, but may
// lack the import's run info. The pathKey of the import's destination follows.
const inferredPrefix = "stardust/inferred/"

// Imports tells which moves an import may have inferred, so that no user has made them. It maps a revision to the
// destinations of its imports. A forgotten import counts under the next kept revision, since the history does not
// tell which forgotten commit made a move.
type Imports map[int64]pathSet

// FindImports returns the imports of a history, given its [RunRows].
func FindImports(v *catalog.View, runs []RunRow) (Imports, error) {
	gaps, errGaps := v.Gaps()
	imports := make(Imports)
	add := func(revision int64, key string) {
		shown := gaps.FirstKeptAtOrAfter(revision)
		if imports[shown] == nil {
			imports[shown] = make(pathSet)
		}
		imports[shown][key] = true
	}
	for _, run := range runs {
		for _, destination := range run.Destinations {
			add(run.Revision, pathKey(destination))
		}
		if len(run.Destinations) == 0 && !run.Stepwise { // a program may import within a run of its own
			add(run.Revision, pathKey("/"))
		}
	}
	err := v.AttributeRows(catalog.Root, inferredPrefix, func(a *catalog.AttributeRow) bool {
		add(a.Revision, strings.TrimPrefix(a.Name, inferredPrefix))
		return true
	})
	return imports, cmp.Or(errGaps, err)
}

// InferredAnnotation returns the name of the annotation which says that no user has made a commit's moves within a destination.
func InferredAnnotation(destination string) string { return inferredPrefix + pathKey(destination) }

// Annotations returns the annotations that keep the moves of a revision inferred when a commit repeats those moves.
func (m Imports) Annotations(revision int64) map[string][]byte {
	annotations := make(map[string][]byte)
	for key := range m[revision] {
		annotations[inferredPrefix+key] = strconv.AppendInt(nil, revision, 10)
	}
	return annotations
}
