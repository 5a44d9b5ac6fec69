package history

import (
	"maps"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/history/follow"
)

// joinRenames turns a file that has left one path, and the same file at a path that was free, into one node. left has the
// nodes that the source has taken from their paths, by entity. joinRenames deletes the renamed ones from it.
//
// The same file has the same entity, or one that a save or an undo has given it. Where the history cannot tell, and in
// any merge that stands for git's, it is enough that only those two files have that content. Such a merge
// lastly joins a file that was removed and stored again with other content, as a replay does.
func (p *mergePlan) joinRenames(nodes []*mergedNode, left map[int64]*mergedNode) {
	arrived := make(map[int64]*mergedNode)
	for _, n := range nodes {
		if n.base == nil && n.kind == stardust.KindFile {
			arrived[n.head.Entity] = n
		}
	}
	join := func(former, present int64) {
		origin, n := left[former], arrived[present]
		if origin != nil {
			n.base, n.from = origin.base, origin.from
			delete(left, former)
			delete(arrived, present)
		}
	}
	for entity := range arrived {
		join(entity, entity)
	}
	files := follow.New(p.graph.ctx, p.graph.db, p.head.tree)
	var untraced, added []*stardust.Record
	for _, entity := range slices.Sorted(maps.Keys(left)) {
		old := left[entity].base
		if len(arrived) == 0 || old.Kind != stardust.KindFile {
			continue
		}
		present, _ := files.Follow(entity, p.base.revision)
		switch {
		case present != nil && arrived[present.Entity] != nil:
			join(entity, present.Entity)
		case p.options.Since == "", files.IsEndForgotten(entity):
			untraced = append(untraced, old)
		}
	}
	for _, n := range arrived {
		added = append(added, n.head)
	}
	for former, present := range follow.MatchByContent(untraced, added) {
		join(former, present)
	}
	for _, old := range untraced {
		if p.options.Since != "" || len(arrived) == 0 {
			break
		}
		heir := files.FollowHeirs(old.Entity, p.base.revision)
		if heir != nil && arrived[heir.Entity] != nil {
			join(old.Entity, heir.Entity)
		}
	}
	p.Fail(files.Err)
}
