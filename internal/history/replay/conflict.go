package replay

import (
	"cmp"
	"context"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/history/reads"
)

// Conflict is something that both databases changed. The target's version keeps its name.
type Conflict struct {
	// Name is a path in the source, which begins with a slash, or a tag.
	Name string `json:"name"`
	// Tag says that it is a tag.
	Tag bool `json:"tag,omitempty"`
	// KeptAs is the path or tag of the source's version in the target. It is empty for a change
	// that was left out: a removal, a move, an attribute, or a tag of a forgotten revision.
	KeptAs string `json:"keptAs,omitempty"`
	// Reason is empty, or one of the reasons below.
	Reason string `json:"reason,omitempty"`
	// Kind says what both have changed of a node. It is one of the kinds below, or empty.
	Kind string `json:"kind,omitempty"`
	// OtherAt is the path of the target's version after the replay, if the conflict has a Kind and there is such a version.
	OtherAt string `json:"otherAt,omitempty"`
	// Attribute names the attribute of a conflict of [KindAttribute]. Value is the source's value as JSON text, and
	// OtherValue the target's, which stays. A value is empty if that side lacks the attribute.
	Attribute  string `json:"attribute,omitempty"`
	Value      string `json:"value,omitempty"`
	OtherValue string `json:"otherValue,omitempty"`
}

// LeftOut reports whether the source's side of the conflict is in the source only.
func (c Conflict) LeftOut() bool {
	return c.KeptAs == "" && !slices.Contains([]string{ReasonErased, ReasonSpared, ReasonExpired, ReasonUnproven, ReasonBackup, ReasonMaybeExcluded, ReasonUndo, ReasonForgottenMerge}, c.Reason)
}

// The reasons why a replay leaves something out, other than that both changed a node or a tag.
const (
	// ReasonPurged: the target has purged it, its path or its directory.
	ReasonPurged = "purged"
	// ReasonErased: the target gave new content to a file that the source has purged. The repeated purge
	// erased that too, since it may still have what was to be erased. The name is the target's.
	ReasonErased = "erased"
	// ReasonSpared: the target made or moved another file at a path that the source has purged, or
	// beneath it. The repeated purge left that file. The name is the target's.
	ReasonSpared = "spared"
	// ReasonUnproven: one side may have purged it, but that side's record does not say. The replay has kept it.
	ReasonUnproven = "unproven"
	// ReasonBackup: the target has changed it too, and that version stays. The revision of the source's backup has the other.
	ReasonBackup = "backup"
	// ReasonMaybeExcluded: the newest backup lacks it, but does not record whether its import excluded it. The replay has kept it.
	ReasonMaybeExcluded = "maybe_excluded"
	// ReasonTransaction: it is part of a [stardust.Batch] of which nothing was applied, since some of it
	// met a conflict. KeptAs has the content that it wrote, if any.
	ReasonTransaction = "transaction"
	// ReasonExpired: the source is a partial file that lacks its content, and the bucket has forgotten that.
	ReasonExpired = "expired"
	// ReasonPolicy: both changed the retention policy of one path. The name is that path, or the root for the general policy.
	ReasonPolicy = "policy"
	// ReasonBranch: it is a branch or the tag of one, and stays as the target has it. The source's change would have made
	// later merges skip work, or remove files.
	ReasonBranch = "branch"
	// ReasonMerge: the target has another version of it, so the source's merge was left out as a whole. KeptAs is the branch, which still has
	// all that work, and OtherAt the directory into which to merge it again.
	ReasonMerge = "merge"
	// ReasonSharedBranch: it is a branch that the target has changed or replaced, so the source's merge was left out as a
	// whole. KeptAs is the branch, which has the work of both, and OtherAt the directory into which to merge it again.
	ReasonSharedBranch = "shared_branch"
	// ReasonUndo: it is a branch of which the source has undone a merge, and which the target has merged again or deleted.
	// The undo stays, but no later merge offers the undone changes.
	ReasonUndo = "undo"
	// ReasonForgottenMerge: it has a branch's work by one side's merge. The other side lacks that work, and has forgotten
	// whether it merged the work and took it back.
	ReasonForgottenMerge = "forgotten_merge"
	// ReasonFollowsLeftOut: the source's change builds on its own merge or transaction, which was left out. The target has
	// changed nothing there, so Kind says only how the two versions differ.
	ReasonFollowsLeftOut = "follows_left_out"
	// ReasonPartlyRemoved: the source removed the directory. It stays, with only what the target has changed in it.
	ReasonPartlyRemoved = "partly_removed"
)

// The values of [Conflict.Kind].
const (
	// KindContent: both gave a file new content.
	KindContent = "content"
	// KindName: both put a node at one path.
	KindName = "name"
	// KindRemoved: the target removed a node that the source has changed.
	KindRemoved = "removed"
	// KindDirectory: the target removed the directory into which the source has put a node. The replay has brought it back.
	KindDirectory = "directory"
	// KindMove: the source's move is left out, since the target has moved the node or its destination.
	KindMove = "move"
	// KindRemoval: the source's removal is left out, since the target has changed the node.
	KindRemoval = "removal"
	// KindAttribute: the source's value of an attribute is left out.
	KindAttribute = "attribute"
)

// A later commit of the source can settle a conflict, as when an undo takes back the change that met it. So a conflict
// of a node stays open until the end of the replay, and is reported only then, with the paths of that time.

// conflictKey identifies an open conflict of a node.
type conflictKey struct{ kind, attribute string }

// openConflict is a conflict whose paths in the target are not known yet.
type openConflict struct {
	Conflict
	kept, other int64 // the target's nodes for KeptAs and OtherAt, or zero
	isSettled   bool
}

// addConflict reports a conflict that nothing can settle, once, however many commits meet it.
func (r *replayer) addConflict(c Conflict) {
	if !r.reported[c] {
		r.reported[c] = true
		r.conflicts = append(r.conflicts, &openConflict{Conflict: c})
	}
}

// hasConflictIn reports whether a conflict so far is about a node in a directory of the source.
func (r *replayer) hasConflictIn(directory int64) bool {
	top := r.pathIfExists(r.to.Tree(), r.counterpart(directory))
	return top != "" && slices.ContainsFunc(r.conflicts, func(c *openConflict) bool { return !c.isSettled && !c.Tag && treepath.Within(c.Name, top) })
}

// finishConflicts moves the conflicts that are not settled into the report.
func (r *replayer) finishConflicts(ctx context.Context) error {
	now := r.to.Tree().WithContext(ctx)
	pathOf := func(entity int64) string {
		for r.replacements[entity] != 0 {
			entity = r.replacements[entity]
		}
		return r.pathIfExists(now, entity)
	}
	for _, c := range r.conflicts {
		if !c.isSettled {
			c.KeptAs, c.OtherAt = cmp.Or(pathOf(c.kept), c.KeptAs), cmp.Or(pathOf(c.other), c.OtherAt)
			r.report.Conflicts = append(r.report.Conflicts, c.Conflict)
		}
	}
	r.conflicts = nil
	clear(r.open)
	return r.Err
}

// recordConflicts settles and opens the conflicts of a committed step.
func (s *commitStep) recordConflicts() {
	for _, c := range s.changes {
		s.passOnConflicts(c)
		if c.made && (c.conflict != "" || s.copies[c.after.Parent]) {
			s.copies[c.entity] = true
		}
		if c.made && c.isSetAside {
			delete(s.open, c.entity) // later changes go to the new copy, and so cannot settle the conflicts of the former node
		}
		if c.isSetAside && c.before == nil && c.now == nil {
			s.neverArrived[c.entity] = true
		}
		s.settleConflicts(c)
		if c.conflicts() {
			s.differs[c.entity] = true
			s.openConflicts(c)
		}
	}
}

// passOnConflicts keeps the conflicts of a saved file apart from those of its backup and its temporary file. The file's
// conflicts go to its heir. The temporary file's end with the save, and the backup begins without any.
func (s *commitStep) passOnConflicts(c *change) {
	if c.isBackup {
		delete(s.open, c.entity)
		delete(s.differs, c.entity)
		delete(s.copies, c.entity)
	}
	if c.filled == nil {
		return
	}
	for _, conflict := range s.open[c.entity] {
		conflict.isSettled = true
		delete(s.copies, c.entity)
	}
	s.open[c.entity], s.differs[c.entity] = c.filled.open, c.filled.differs
	s.copies[c.entity] = s.copies[c.entity] || c.filled.isInCopies
}

// settleConflicts withdraws the open conflicts of a node that its new change has made pointless.
func (s *commitStep) settleConflicts(c *change) {
	open := s.open[c.entity]
	if len(open) == 0 || c.isSetAside || c.leftOut != "" || c.heir != 0 {
		return
	}
	for key, conflict := range open {
		switch {
		case c.after == nil && c.now != nil && conflict.kept != 0: // the removal is left out, so the copy stays
			continue
		case c.after == nil, c.isRejoined:
		case key.kind == KindAttribute && !slices.Contains(c.mergedAttributes, key.attribute):
			continue
		case key.kind == KindContent, key.kind == KindRemoved && conflict.kept != 0:
			continue
		case key.kind != KindAttribute && !c.isMovedOrCreated():
			continue
		}
		conflict.isSettled = true
		delete(open, key)
	}
	if len(open) == 0 {
		delete(s.differs, c.entity)
		delete(s.copies, c.entity)
	}
}

// openConflicts records the conflicts that a change has met.
func (s *commitStep) openConflicts(c *change) {
	if c.after == nil && !c.isSetAside && !c.isRemoved && s.keptBranchOf(c) != "" {
		s.addConflict(Conflict{Name: s.keptBranchOf(c), Reason: ReasonBranch})
		return
	}
	if c.isSetAside && !s.keepsCopies {
		return // the merge's own conflict stands for all its changes
	}
	name := s.pathInSource(c)
	var reason string
	switch {
	case c.leftOut != "":
		s.addConflict(Conflict{Name: name, Reason: c.leftOut})
		return
	case c.isSetAside:
		reason = ReasonTransaction
	case c.partlyRemoved:
		reason = ReasonPartlyRemoved
	}
	kept, other := s.target.committedEntity(c.now), s.target.committedEntity(c.other)
	for _, clash := range c.clashes {
		clash.Name, clash.Reason, clash.Kind = name, reason, KindAttribute
		s.openConflict(c, &openConflict{Conflict: clash, other: kept})
	}
	conflict := &openConflict{Name: name, Reason: reason, Kind: c.conflict, kept: kept, other: other}
	switch {
	case c.conflict == KindRemoval:
		conflict.kept, conflict.other = 0, cmp.Or(other, kept)
	case c.conflict == "" && c.dropped:
		conflict.Kind, conflict.kept, conflict.other = KindMove, 0, kept
	case c.conflict == "", c.conflict == KindName && s.open[c.entity][conflictKey{kind: KindContent}] != nil:
		return
	}
	switch {
	case s.followsLeftOutBatch(c):
		conflict.Reason = ReasonFollowsLeftOut
	case reason != "": // the reason says it all
		conflict.Kind, conflict.other = "", 0
	}
	s.openConflict(c, conflict)
}

// followsLeftOutBatch reports whether the target has no part in a change's conflict, which then comes from an earlier batch
// that was left out.
func (s *commitStep) followsLeftOutBatch(c *change) bool {
	switch {
	case s.beforeLastLeftOut == 0, c.isSetAside, c.conflict == "", c.conflict == KindMove, c.conflict == KindDirectory:
		return false
	case c.conflict == KindRemoved:
		return s.neverArrived[c.entity]
	}
	other := cmp.Or(c.other, c.now)
	isCommonDirectory := other.Kind != stardust.KindFile && other.Entity > 0 && s.commonEntity(other.Entity) <= s.common
	return !s.targetChange(other.Entity).touched && !(isCommonDirectory && s.isChangedByTarget(s.commonEntity(other.Entity)))
}

// pathInSource returns the path that a node has after its change, or had before its removal.
func (s *commitStep) pathInSource(c *change) string {
	if c.after == nil {
		return s.PathOf(s.before, c.entity)
	}
	return s.PathOf(s.after, c.entity)
}

// openConflict records a conflict of a change's node, in place of an earlier one of the same kind. Nothing settles the
// conflict of a transaction, since its other changes stay left out.
func (s *commitStep) openConflict(c *change, conflict *openConflict) {
	if c.isSetAside || s.adjust != nil {
		if conflict.kept != 0 {
			conflict.KeptAs = s.PathOf(s.to.Tree(), conflict.kept)
		}
		if !s.reported[conflict.Conflict] {
			s.reported[conflict.Conflict] = true
			s.conflicts = append(s.conflicts, conflict)
		}
		return
	}
	key := conflictKey{conflict.Kind, conflict.Attribute}
	if s.open[c.entity] == nil {
		s.open[c.entity] = make(map[conflictKey]*openConflict)
	}
	earlier := s.open[c.entity][key]
	if earlier != nil {
		earlier.isSettled = true
	}
	s.open[c.entity][key], s.conflicts = conflict, append(s.conflicts, conflict)
}

// pathOf returns the path of a node, which is a slash for the root.
func pathOf(tree stardust.Tree, entity int64) (string, error) {
	at, err := reads.PathIn(tree, entity)
	return cmp.Or(at, "/"), err
}
