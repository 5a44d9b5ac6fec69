// Package grant says what a request may do to a database: a Grant, put into the
// request's context by whoever authenticates and obeyed by every handler.
package grant

import (
	"context"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
)

// Grant is what a request may do. It must not change once a request has it.
type Grant struct {
	// Name identifies the requester in the log; it is empty if unknown.
	Name string
	// Account tells apart requesters of one Name, such as a user and a token, or a token and
	// its successor. It may be empty.
	Account string
	// Write allows changes.
	Write bool
	// Root confines the request to a directory or file, to which its paths are
	// relative. It is slash-separated; empty means the whole tree. The history
	// of other nodes that once had this path is hidden.
	Root string
	// At shows the tree as it was at this revision and nothing else. Zero allows the
	// latest state, and without PresentOnly any revision that the request asks for.
	At int64
	// PresentOnly shows the latest state and no other.
	PresentOnly bool
}

type (
	key      struct{}
	checkKey struct{}
)

// With returns a context whose requests have a grant, and whose commits name its holder
// as their author.
func With(ctx context.Context, g *Grant) context.Context {
	return context.WithValue(stardust.WithAuthor(ctx, g.Name), key{}, g)
}

// From returns the grant of a context. A context without one may do everything,
// for programs that do their own authentication.
func From(ctx context.Context) *Grant {
	if g, ok := ctx.Value(key{}).(*Grant); ok {
		return g
	}
	return &Grant{Write: true}
}

// WithCheck returns a context for which [Revoked] asks holds.
func WithCheck(ctx context.Context, holds func() bool) context.Context {
	return context.WithValue(ctx, checkKey{}, holds)
}

// Revoked reports whether a request has lost its grant since it began. Responses without
// an end, such as streams of changes, ask before they send more.
func Revoked(ctx context.Context) bool {
	holds, ok := ctx.Value(checkKey{}).(func() bool)
	return ok && !holds()
}

// Bounded reports whether the grant shows less than the whole database.
func (g *Grant) Bounded() bool {
	return strings.Trim(g.Root, "/") != "" || g.HidesHistory()
}

// HidesHistory reports whether the grant shows only one state, as that of a share link does.
func (g *Grant) HidesHistory() bool { return g.At != 0 || g.PresentOnly }

// Path maps a request path to a tree path. No path can escape Root, since the database
// rejects ".." as a name.
func (g *Grant) Path(path string) string {
	root := strings.Trim(g.Root, "/")
	if root == "" {
		return strings.TrimLeft(path, "/")
	}
	if path = strings.TrimLeft(path, "/"); path == "" {
		return root
	}
	return root + "/" + path
}

// Relative is the reverse of [Grant.Path]: it maps a tree path to a request path, which begins
// with a slash. For a path outside of Root it returns "/" and false.
func (g *Grant) Relative(path string) (relative string, inside bool) {
	root, all := splitPath(g.Root), splitPath(path)
	if len(all) < len(root) || !slices.Equal(all[:len(root)], root) {
		return "/", false
	}
	return "/" + strings.Join(all[len(root):], "/"), true
}

func splitPath(path string) []string {
	return strings.FieldsFunc(path, func(c rune) bool { return c == '/' })
}

// Revision returns the revision to read at when the request asks for one, zero
// being the present. It reports whether the grant allows that.
func (g *Grant) Revision(asked int64) (at int64, ok bool) {
	if g.At == 0 {
		return asked, asked == 0 || !g.PresentOnly
	}
	return g.At, asked == 0 || asked == g.At
}
