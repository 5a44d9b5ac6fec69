package commit

import "github.com/stardustdb/stardust/internal/storage/catalog"

// Previews are the plans of a dry run, one after the other. The zero value is ready.
type Previews struct {
	made int64          // entities that earlier ones made up
	left map[int64]bool // nodes that they removed or moved
}

// Run runs a plan that only reads and collects facts, and drops them: it refuses and decides as
// a write would after the earlier ones.
func (s *Previews) Run(v *catalog.View, plan func(*Plan) error) error {
	last, err := v.LastRevision()
	if err != nil {
		return err
	}
	if s.left == nil {
		s.left = make(map[int64]bool)
	}
	p := &Plan{tx: &catalog.Tx{View: *v}, next: last + 1 + s.made, left: s.left}
	err = plan(p)
	s.made = p.next - last - 1
	for _, f := range p.facts {
		if f.Entity <= last && (f.Attribute == catalog.AttributeParent || f.Attribute == catalog.AttributeName) {
			s.left[f.Entity] = true
		}
	}
	return err
}
