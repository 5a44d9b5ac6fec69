package query

import (
	"math"

	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// The lists in this file serve the options of a query. They decide no clause of its filter, so none is exact.

// nodeScan returns a scan that selects all nodes which meet the options.
func (q *Query) nodeScan() *catalog.NodeScan {
	o := &q.options
	scan := &catalog.NodeScan{NameLike: q.nameLike, ChangedAfter: o.Since, OnlyDirectories: o.Kind == kindDirectory, MaxSize: math.MaxInt64}
	if o.MinSize != nil {
		scan.WithSizes, scan.MinSize = true, *o.MinSize
	}
	if o.MaxSize != nil {
		scan.WithSizes, scan.MaxSize = true, *o.MaxSize
	}
	return scan
}

// isSelective reports whether SQLite can pass over rows in a scan.
func isSelective(scan *catalog.NodeScan) bool {
	return scan.NameLike != "" || scan.ChangedAfter > 0 || scan.OnlyDirectories || scan.WithSizes
}

// costOfScan returns the cost of a scan of all nodes.
func (t *Tree) costOfScan(scan *catalog.NodeScan) (int64, error) {
	rows, err := t.tables.EstimateScan(scan)
	rows += t.editCount()
	switch {
	case isSelective(scan):
		return rows / 3, err
	case scan.WithStoredTimes:
		return rows * costOfSeek, err
	}
	return rows * 2, err
}

// scanList lists the nodes of the whole tree whose kind, name, size and revision meet the options.
type scanList struct{ scan *catalog.NodeScan }

func (l scanList) cost(s *Search, _ int64) (int64, error) {
	if !isSelective(l.scan) && len(s.query.names) == 0 && s.sieve.excluded.size() == 0 { // it would list every node
		return unavailable, nil
	}
	return s.tree.costOfScan(l.scan)
}

func (l scanList) read(s *Search, into *entitySet) (bool, error) {
	return false, s.tree.scanNodes(l.scan, func(n *catalog.ScannedNode) error {
		if s.mayMatch(&n.Node) {
			into.add(n.Entity)
		}
		return nil
	})
}

// logBytesPerRow is how many stored bytes of the transaction log take as long to read as a row of an index.
const logBytesPerRow = 4

// costOfLog returns the cost of reading the transactions after one revision, up to and including another.
func (s *Search) costOfLog(after, through, most int64) (int64, error) {
	bytes, err := s.tree.tables.LogBytes(after, through, (most+1)*logBytesPerRow)
	return bytes / logBytesPerRow, err
}

// changeList lists the nodes that meet [Options.Since], from the transaction log.
type changeList struct{}

func (changeList) cost(s *Search, most int64) (int64, error) {
	cost, err := s.costOfLog(s.query.options.Since, s.revision, most)
	return cost + s.tree.editCount(), err
}

func (changeList) read(s *Search, into *entitySet) (bool, error) {
	for n := range s.tree.editedNodes() {
		into.add(n.Entity)
	}
	return false, s.tree.tables.ChangedEntities(s.query.options.Since, s.revision, "", into.add)
}

// digestList lists the files with a digest.
type digestList struct{ digest digest.Digest }

func (l digestList) cost(s *Search, most int64) (count int64, err error) {
	err = s.tree.tables.FilesWithDigest(l.digest, func(int64) bool {
		count++
		return count <= most
	})
	return count, err
}

func (l digestList) read(s *Search, into *entitySet) (bool, error) {
	for n := range s.tree.editedNodes() {
		if n.Digest == l.digest {
			into.add(n.Entity)
		}
	}
	return false, s.tree.tables.FilesWithDigest(l.digest, into.add)
}

// subtreeList lists the searched node and the nodes beneath it. Only a walk can tell how many those are. So cost walks
// on, and prices each node as a load, which keeps the walk a small part of a search that does not use it.
type subtreeList struct {
	walker  *tree.Walker
	walked  entitySet
	isWhole bool
	damage  error
}

func (s *Search) offerSubtree() {
	if s.top.Entity != catalog.Root {
		s.sieve.offer(new(subtreeList))
	}
}

func (l *subtreeList) cost(s *Search, most int64) (int64, error) {
	_, isWalking := s.source.(*pathStream)
	if isWalking || most <= shortListCost { // the walker's first page alone costs more
		return unavailable, nil
	}
	if l.walker == nil && s.findOutside() { // the list would rule out few nodes
		return unavailable, nil
	}
	if l.walker == nil {
		l.walker = s.newWalker()
		l.walked.add(s.top.Entity)
	}
	for !l.isWhole && l.damage == nil && l.walked.size()*costOfLoad <= most {
		step, more, err := l.walker.Next()
		l.damage, l.isWhole = err, !more
		if more && err == nil && !l.walked.add(step.Node.Entity) {
			return unavailable, nil
		}
	}
	if !l.isWhole {
		return unavailable, l.damage
	}
	return 0, l.damage
}

func (l *subtreeList) read(_ *Search, into *entitySet) (bool, error) {
	*into = l.walked
	return false, nil
}

// maxOutside is the most nodes that findOutside reads.
const maxOutside = 32

// findOutside sets s.outside, and reports true, if the search covers all but a few nodes of the tree.
func (s *Search) findOutside() bool {
	if s.outside != nil {
		return true
	}
	outside := new(entitySet)
	if s.query.options.FrontEnd.OmitTop {
		outside.add(s.top.Entity)
	}
	for pending := []int64{catalog.Root}; len(pending) > 0 && s.top.Entity != catalog.Root; pending = pending[1:] {
		err := s.tree.state.Children(pending[0], "", func(n *catalog.Node) bool {
			if n.Entity != s.top.Entity && outside.add(n.Entity) && !n.File {
				pending = append(pending, n.Entity)
			}
			return outside.size() <= maxOutside
		})
		if err != nil || outside.size() > maxOutside { // the search reports damage if it needs those rows
			return false
		}
	}
	outside.seal()
	s.outside = outside
	return true
}
