package commit

import (
	"context"
	"maps"
	"slices"
	"time"
)

// Stamp is the time and the notes of a commit that stands for one of another replica.
type Stamp struct {
	// Time is the commit's; zero means the present.
	Time time.Time
	// Notes are as in [Plan.Note].
	Notes map[string][]byte
}

type stampKey struct{}

// WithStamp returns a context whose writes get a stamp, unless that is nil. Each of them then makes a revision.
func WithStamp(ctx context.Context, s *Stamp) context.Context {
	return context.WithValue(ctx, stampKey{}, s)
}

// WithNotes is WithStamp for some notes beside the stamp that the context may have. It takes over the map.
func WithNotes(ctx context.Context, notes map[string][]byte) context.Context {
	next := &Stamp{Notes: notes}
	s, _ := ctx.Value(stampKey{}).(*Stamp)
	if s != nil {
		next.Time = s.Time
		maps.Copy(notes, s.Notes)
	}
	return WithStamp(ctx, next)
}

// stamp adds the stamp of a context, if it has one.
func (p *Plan) stamp(ctx context.Context) {
	s, _ := ctx.Value(stampKey{}).(*Stamp)
	if s == nil {
		return
	}
	p.time = s.Time
	for _, name := range slices.Sorted(maps.Keys(s.Notes)) {
		p.Note(name, s.Notes[name])
	}
}
