package commit

import (
	"context"
	"encoding/json"

	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Note plans an attribute of the root directory, which has no node: something
// about the database or about the commit itself. A nil value removes it.
func (p *Plan) Note(name string, json []byte) {
	if json == nil {
		p.add(catalog.Retract(catalog.Root, name))
		return
	}
	p.add(catalog.Raw(catalog.Root, name, json))
}

type authorKey struct{}

// WithAuthor returns a context whose writes name their author, unless the name is empty.
func WithAuthor(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, authorKey{}, name)
}

// AuthorOf returns the name that WithAuthor has given a context, or nothing.
func AuthorOf(ctx context.Context) string {
	name, _ := ctx.Value(authorKey{}).(string)
	return name
}

// noteAuthor adds the author that a context names to a plan that changes anything.
func (p *Plan) noteAuthor(ctx context.Context) {
	name := AuthorOf(ctx)
	if name != "" && len(p.facts) > 0 {
		text, _ := json.Marshal(name) // never fails for a string
		p.Note(tree.AttributeAuthor, text)
	}
}
