package query

import (
	"context"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// trial decides a query's suspicions before its search begins. It answers each clue by a search for one match.
type trial struct {
	suspicions []suspicion // those that are undecided
	confirmed  int         // how many clues have confirmed the first suspicion
	probe      *Search     // the search for the next clue, if that has taken more than a page
	named      string      // the path of the node that the first suspicion's error names, if any
}

// tryPage continues the trial for a bounded time, and reports whether it has ended every suspicion. It returns the error
// of a suspicion that all its clues confirm.
func (s *Search) tryPage(t *Tree) (isAcquitted bool, err error) {
	r := &s.trial
	for len(r.suspicions) > 0 {
		suspected := &r.suspicions[0]
		if r.confirmed == len(suspected.clues) {
			if r.named != "" {
				return false, tree.Within(tree.Quote(r.named), suspected.err)
			}
			return false, suspected.err
		}
		c := &suspected.clues[r.confirmed]
		if r.probe == nil {
			r.probe, err = s.newProbe(t, c)
			if err != nil {
				return false, err
			}
		}
		found, err := r.probe.NextPage(t)
		if len(found) > 0 && c.isNamed {
			r.named = found[0].Path
		}
		if err != nil || !r.probe.Done() {
			return false, err
		}
		isFound := r.probe.matches > 0
		r.probe = nil
		r.confirmed++
		if isFound == c.isAlibi {
			r.suspicions, r.confirmed, r.named = r.suspicions[1:], 0, ""
		}
	}
	return true, nil
}

// tryAll is like tryPage, but runs the whole trial.
func (s *Search) tryAll(ctx context.Context, t *Tree) error {
	for {
		isAcquitted, err := s.tryPage(t)
		if isAcquitted || err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
}

// newProbe returns the search that answers a clue. An alibi may lie wherever the caller can search. Evidence must lie
// within the search's path and filter document, so that a refusal tells nothing of what those hide.
func (s *Search) newProbe(t *Tree, c *clue) (*Search, error) {
	path, document := s.topPath, s.query.document
	if c.isAlibi {
		path, document = s.query.options.FrontEnd.Root, dust.Value{}
	}
	names, err := tree.SplitPath(path)
	if err != nil {
		return nil, err
	}
	top := s.top
	if c.isAlibi {
		top, err = tree.At(t.state, path, names)
		if err != nil {
			return nil, err
		}
	}
	q := &Query{options: Options{Limit: 1, OmitAttributes: true, FrontEnd: FrontEndOptions{OmitModified: true}}}
	if document.Kind() != dust.Null {
		q.filter, _ = parseFilter(document) // New has checked the document
	}
	q.filter.add(c.filter)
	return q.Search(names, top, s.revision), nil
}
