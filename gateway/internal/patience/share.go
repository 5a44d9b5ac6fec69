package patience

import "context"

type shareKey struct{}

// shared is what [Share] puts into a context.
type shared struct {
	lanes     *Lanes
	interrupt func()
}

// Share returns a context under which every Lanes uses these lanes instead of its own: a
// server's handlers have one memory budget among them. interrupt is used for uploads that
// bring none.
func Share(ctx context.Context, lanes *Lanes, interrupt func()) context.Context {
	return context.WithValue(ctx, shareKey{}, shared{lanes, interrupt})
}

// under returns what to use under a context.
func (l *Lanes) under(ctx context.Context) shared {
	if s, ok := ctx.Value(shareKey{}).(shared); ok {
		return s
	}
	return shared{lanes: l}
}
