package tree

import (
	"context"
	"strings"
)

// An undo or an exact restore that gives a destination a whole state records that in an annotation with this
// prefix. The annotation is not a run info, since retention would then count the commit as a backup.
const restoredPrefix = "stardust/restored/"

// RestoredAnnotation returns the name of the annotation that records a restore of a destination, given the name of
// the annotation that holds the destination's run info.
func RestoredAnnotation(runAnnotation string) string {
	return restoredPrefix + strings.TrimPrefix(runAnnotation, runPrefix)
}

type restoredKey struct{}

// WithRestored returns a context whose runs, once finished, have given whole states to some absolute paths.
func WithRestored(ctx context.Context, paths []string) context.Context {
	return context.WithValue(ctx, restoredKey{}, paths)
}

// RestoredRunNames returns the names that the marks of runs into those paths have.
func RestoredRunNames(ctx context.Context) []string {
	paths, _ := ctx.Value(restoredKey{}).([]string)
	return (&RunInfo{Destinations: paths}).Attributes()[:len(paths)]
}
