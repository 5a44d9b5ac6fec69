package query

import (
	"io"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// firstMatches is the answer that a search for matches leaves: the beginning of its order. It serves any limit, and the
// cursors that lie within it. A later search checks each of its nodes as it checks any candidate.
type firstMatches struct {
	// positions are in the query's order. Every match up to the last of them is among them. So are the candidates
	// that the search had found beyond its last match, which take the places of matches that leave.
	positions []position
	isAll     bool // no match comes after the positions
}

// maxFirstMatches bounds the positions of an answer.
const maxFirstMatches = 1024

// positionBytes is the memory of a position, without its strings.
const positionBytes = 40

func (s *Search) kindOfFirstMatches() string { return "first by " + s.query.options.OrderBy }

// leaveFirstMatches ends a page. It leaves what the search has found so far, since the caller may ask for no further
// page. hasEnded is true after the last candidate.
func (s *Search) leaveFirstMatches(page []Match, hasEnded bool) {
	if !s.mayLeaveMatches || s.isDone && !s.isCostly() {
		return
	}
	hasDamage := slices.ContainsFunc(page, func(m Match) bool { return m.Damage != nil })
	if hasDamage || !s.takeMark() {
		s.mayLeaveMatches = false
		return
	}
	for i := range page {
		s.matched = append(s.matched, page[i].Cursor.position)
	}
	s.mayLeaveMatches = len(s.matched) < maxFirstMatches
	if !s.isCostly() {
		return
	}
	ahead, isAll := s.source.ahead()
	a := &firstMatches{slices.Clone(s.matched), isAll || hasEnded}
	for i := 0; i < len(ahead) && len(a.positions) <= maxFirstMatches; i++ {
		if !s.sieve.rejects(ahead[i].entity) {
			a.positions = append(a.positions, ahead[i].position)
		}
	}
	if len(a.positions) > maxFirstMatches {
		a.positions, a.isAll = a.positions[:maxFirstMatches], false
	}
	bytes := int64(positionBytes * cap(a.positions))
	for i := range a.positions {
		bytes += int64(len(a.positions[i].key) + len(s.topPath) + len(a.positions[i].path))
	}
	if len(a.positions) > 0 || a.isAll {
		s.leave(s.kindOfFirstMatches(), a, bytes)
	}
}

// recalled yields the candidates of an earlier answer, and then hands the search over to a stream.
type recalled struct {
	earlier *catalog.Answer // nil once it is corrected

	candidates []candidate
	end        *position // up to which the candidates have every match; nil if they have all matches
}

func (r *recalled) next(s *Search) (c *candidate, _ error) {
	switch {
	case r.earlier != nil:
		if !r.correct(s) {
			s.beginStream()
		}
	case len(r.candidates) > 0:
		c, r.candidates = &r.candidates[0], r.candidates[1:]
	case r.end == nil:
		return nil, io.EOF
	default:
		if s.after == nil || s.query.order.compare(r.end, s.after) > 0 {
			s.after = r.end
		}
		s.progress = progress{}
		s.beginStream()
	}
	return c, nil
}

func (r *recalled) ahead() ([]candidate, bool) { return r.candidates, r.earlier == nil && r.end == nil }

// correct sets the candidates from the earlier answer, and reports whether that was possible.
func (r *recalled) correct(s *Search) bool {
	first, _ := r.earlier.Value.(*firstMatches)
	fix := s.correctionOf(s.kindOfFirstMatches(), r.earlier)
	r.earlier = nil
	if fix == nil {
		return false
	}
	window := s.newSorter()
	if !first.isAll {
		window.cutoff = new(first.positions[len(first.positions)-1])
	}
	for _, at := range first.positions {
		if !fix.changed.has(at.entity) {
			window.add(candidate{position: at})
		}
	}
	for _, entity := range fix.matches {
		c := candidate{position: position{entity: entity}}
		isBeneath, err := s.locate(&c)
		if err != nil {
			return false
		}
		if isBeneath {
			window.add(c)
		}
	}
	r.candidates, r.end = window.sorted(), window.cutoff
	return true
}
