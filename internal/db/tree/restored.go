package tree

import (
	"context"
	"strings"
)

// An undo or an exact restore that gives a destination a whole state says so in a note. That note is
// no run's mark, since retention would count the commit as a backup.
const restoredPrefix = "stardust/restored/"

// RestoredAnnotation returns the name of that note, given the name of the destination's mark.
func RestoredAnnotation(mark string) string {
	return restoredPrefix + strings.TrimPrefix(mark, runPrefix)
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
