package server

// Has a link ended?
//
// The present tree cannot tell, since a target may be moved away and back. The history can, but a
// forget may erase that part of it. So the end is read from the history, and then noted:
//
//   - A link has ended if a kept revision since its making lacks its target at its path.
//   - A save that replaces the node passes the link on to the new one, as if it were made then.
//   - A restore writes into the node that is there. So a link has also ended if its file has got the
//     content of an earlier file of that path, which the link was never meant to show.
//   - An end is noted in the accounts file. Until that has succeeded, the revision that proves it
//     is kept from being forgotten.
//   - Only a target that was seen to leave counts. One that is merely absent may be yet to reach
//     this replica, or belong to another database whose server has the same accounts.

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/nodes"
)

// linkState says whether a share link still works, as far as the history shows.
type linkState struct {
	// gone says that the link shows nothing, and ended that its target was seen to leave.
	gone, ended bool
	// proof is a revision that lacks the target, if that could come back; otherwise zero.
	proof int64
	// source is a second revision that the proof needs, or zero: one with the earlier file that a restore brought back.
	source int64
	// left is the first kept revision without the target of a link to the present.
	left int64
	// displaced is the node of a link to one revision, if that is not at the link's path.
	displaced int64
	// err says why the other fields are not known.
	err error

	// latest is the revision at which this was found, and stamp the [newestRevisionOnPath] of the target then.
	latest, stamp int64
	// saves has the last save that passed the link on, which the accounts file may lack.
	saves savedFile
}

// linkStates remembers the states of stored links, by their IDs. It is safe for concurrent use.
type linkStates struct {
	mu    sync.Mutex
	known map[string]linkState
}

func (l *linkStates) get(id string) linkState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.known[id]
}

// set stores a link's state, and reports whether that is the first to say that the link has ended.
func (l *linkStates) set(id string, f linkState) (justEnded bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if id == "" || f.err != nil || l.known[id].ended {
		return false
	}
	if l.known == nil {
		l.known = make(map[string]linkState)
	}
	l.known[id] = f
	return f.ended
}

func (l *linkStates) keepOnly(links []accounts.Link) {
	ids := make(map[string]bool, len(links))
	for i := range links {
		ids[links[i].ID] = true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.known, func(id string, _ linkState) bool { return !ids[id] })
}

// linkStatesOf returns the state of each share link, and records in the accounts file which links
// have newly ended. It updates the links that an editor's save has moved to another node.
func (s *Site) linkStatesOf(links []accounts.Link) []linkState {
	states := make([]linkState, len(links))
	now, err := s.db.Snapshot()
	var ended []string
	for i := range links {
		link, f := &links[i], s.linkStates.get(links[i].ID)
		switch {
		case f.ended:
		case err != nil:
			f.err = err
		default:
			f = s.stateAfterSaves(link, now, f)
		}
		if s.linkStates.set(link.ID, f) {
			ended = append(ended, link.ID)
		}
		states[i] = f
	}
	if len(ended) == 0 {
		return states
	}
	if err := s.options.Accounts.EndLinks(ended...); err != nil {
		s.options.Logger.Warn("cannot note in the accounts file that share links have ended", "links", len(ended), "error", err)
		return states
	}
	for i := range states {
		if slices.Contains(ended, links[i].ID) {
			states[i].proof = 0
		}
	}
	return states
}

// stateAfterSaves returns a link's state, after moving the link to the nodes that editors have saved its file as.
func (s *Site) stateAfterSaves(link *accounts.Link, now *stardust.Snapshot, known linkState) linkState {
	if known.saves.Revision > link.Revision {
		link.Entity, link.Revision = known.saves.Entity, known.saves.Revision
	}
	find := s.liveLinkState
	if link.At != 0 {
		find = s.pinnedLinkState
	}
	f := find(link, now, known)
	f.saves = known.saves
	hasLeft := f.ended || f.displaced != 0
	if !hasLeft || f.err != nil {
		return f
	}
	shared, errShared := s.sharedEntity(link)
	made, errMade := s.linkCreationRevision(link)
	saves, errSaves := followSaves(s.db, link.Root, cmp.Or(f.displaced, shared), made, s.options.Now())
	now, errNow := s.db.Snapshot() // a new snapshot, which includes those saves
	err := cmp.Or(errShared, errMade, errSaves, errNow)
	switch {
	case err != nil:
		return linkState{err: err}
	case link.At == 0 && saves.Left > f.left: // the target had left its path before the save
		return f
	case saves.Entity != 0:
		if link.ID != "" {
			_ = s.options.Accounts.PassLink(link.ID, saves.Entity, saves.Revision) // on failure, the history shows the save again
		}
		return s.stateAfterSaves(link, now, linkState{saves: saves})
	case saves.Pending && f.ended:
		return linkState{gone: true, proof: f.proof, saves: known.saves}
	}
	return f
}

// pinnedLinkState returns the state of a link to one revision. The link ends if its node is deleted after the link was
// made. A node that was gone by then was shared on purpose.
func (s *Site) pinnedLinkState(link *accounts.Link, now *stardust.Snapshot, known linkState) linkState {
	if link.At > now.Revision() {
		return linkState{} // a replica may not have that revision yet
	}
	pinned, err := s.db.AsOf(link.At)
	if errors.Is(err, stardust.StatusNotFound) {
		return linkState{gone: true}
	}
	if err != nil {
		return linkState{err: err}
	}
	if known.latest == now.Revision() {
		return known
	}
	f := linkState{latest: now.Revision()}
	shared, err := entityAt(pinned.Tree(), link.Root)
	if err != nil || shared == noEntity || shared == 0 || link.Made.IsZero() {
		f.gone, f.err = shared == noEntity, err
		return f
	}
	shared = cmp.Or(link.Entity, shared)
	occupant, err := entityAt(now.Tree(), link.Root)
	if err != nil || occupant == shared {
		f.err = err
		return f
	}
	f.displaced = shared
	if _, err := now.Tree().Get(shared); !isAbsent(err) {
		f.err = err
		return f
	}
	f.ended, f.err = s.deletedSince(link, shared)
	f.gone = f.ended
	return f
}

// deletedSince reports whether a node that is gone was deleted after a link was made.
func (s *Site) deletedSince(link *accounts.Link, entity int64) (bool, error) {
	versions, err := nodes.History(s.db.Tree(), entity)
	if err != nil {
		return false, err
	}
	made, err := s.linkCreationRevision(link)
	if err != nil {
		return false, err
	}
	return versions[len(versions)-1].Until > made, nil
}

// liveLinkState returns the state of a link that shows the latest revision.
func (s *Site) liveLinkState(link *accounts.Link, now *stardust.Snapshot, known linkState) linkState {
	if link.Made.IsZero() || known.latest == now.Revision() {
		return known
	}
	f := linkState{latest: now.Revision()}
	f.stamp, f.err = newestRevisionOnPath(now, link.Root)
	if f.err != nil || f.stamp == known.stamp {
		return f
	}
	past, err := nodes.HistoryOfPath(now.Tree(), 0, link.Root)
	if isAbsent(err) {
		return f
	}
	if err != nil {
		return linkState{err: err}
	}
	f.proof, f.err = s.findRevisionWithoutTarget(link, past)
	if f.proof == 0 && f.err == nil {
		f.proof, f.source, f.err = s.findRevisionWithOldContent(link, past)
	}
	if f.proof == 0 {
		return f
	}
	f.gone, f.ended, f.left = true, true, f.proof
	if link.Entity == 0 {
		return f
	}
	if _, err := now.Tree().Get(link.Entity); isAbsent(err) {
		f.proof = 0 // a deleted node never returns
	}
	return f
}

// newestRevisionOnPath returns a number that changes whenever a node on a path is moved or removed, and
// seldom otherwise. It is the highest of their revisions.
func newestRevisionOnPath(now *stardust.Snapshot, path string) (stamp int64, err error) {
	var node stardust.Record
	for name := range strings.FieldsFuncSeq(path, func(c rune) bool { return c == '/' }) {
		node, err = now.Tree().Lookup(node.Entity, name)
		if isAbsent(err) {
			return -now.Revision(), nil
		}
		if err != nil {
			return 0, err
		}
		stamp = max(stamp, node.Revision)
	}
	return stamp, nil
}

// findRevisionWithoutTarget returns a kept revision in which the target of a share link to the latest revision
// had left its path, or zero if there is none.
func (s *Site) findRevisionWithoutTarget(link *accounts.Link, past nodes.PathHistory) (int64, error) {
	versions := past.Versions()
	for i, v := range versions {
		if link.Entity != 0 && v.Record.Entity != link.Entity {
			continue
		}
		if i == 0 || !staysAtPath(versions[i-1], v) {
			if proof, err := s.absenceBeforeReturn(link, v); proof != 0 || err != nil {
				return proof, err
			}
		}
		if v.Until != 0 && (i == len(versions)-1 || !staysAtPath(v, versions[i+1])) {
			if proof, err := s.absenceAfterLeaving(link, v); proof != 0 || err != nil {
				return proof, err
			}
		}
	}
	return 0, nil
}

// findRevisionWithOldContent returns a kept revision in which a shared file had the content of an earlier file at
// its path, and a revision that has that earlier file. Both are zero if there is none. The link
// must be one to the latest revision.
func (s *Site) findRevisionWithOldContent(link *accounts.Link, past nodes.PathHistory) (proof, source int64, _ error) {
	shared, err := s.sharedEntity(link)
	if err != nil {
		return 0, 0, err
	}
	// Not linkCreationRevision, which is the revision of the last save once that has passed the link on.
	made := func() (int64, error) { return s.links.at(s.db, link.Made) }
	found, err := findRevival(s.db, past, shared, made)
	if err != nil || found.Revision == 0 {
		return 0, 0, err
	}
	after, errAfter := s.db.KeptFrom(found.Revision)
	before, errBefore := s.db.KeptFrom(found.Source)
	err = cmp.Or(errAfter, errBefore)
	if err != nil {
		return 0, 0, err
	}
	return after.Revision(), before.Revision(), nil
}

// staysAtPath reports whether a node stayed at its path from one version to the next.
func staysAtPath(v, next nodes.PathVersion) bool {
	return v.Until == next.Since && v.Record.Entity == next.Record.Entity
}

// absenceAfterLeaving returns a kept revision that lacks a link's target, or zero, given the version with which a node
// left the link's path.
func (s *Site) absenceAfterLeaving(link *accounts.Link, v nodes.PathVersion) (int64, error) {
	made, err := s.linkCreationRevision(link)
	if err != nil || v.Until <= made {
		return 0, err
	}
	after, err := s.db.KeptFrom(v.Until)
	if err != nil {
		return 0, err
	}
	return s.revisionIfTargetAbsent(link, after)
}

// absenceBeforeReturn returns a kept revision that lacks a link's target, or zero, given the version with which a node came
// to the link's path. The version with which it had left may be forgotten.
func (s *Site) absenceBeforeReturn(link *accounts.Link, v nodes.PathVersion) (int64, error) {
	came, err := (*core.DB)(s.db).RevisionTime(v.Since)
	if link.Revision == 0 && err == nil && !came.After(link.Made) {
		return 0, nil // the usual case, for which linkCreationRevision need not read the log
	}
	made, err := s.linkCreationRevision(link)
	if err != nil || v.Record.Entity > made {
		return 0, err
	}
	before, err := s.db.KeptBefore(v.Since)
	if err != nil || before.Revision() <= made {
		return 0, err
	}
	return s.revisionIfTargetAbsent(link, before)
}

// revisionIfTargetAbsent returns the number of a revision if it lacks the target of a link, and otherwise zero.
func (s *Site) revisionIfTargetAbsent(link *accounts.Link, then *stardust.Snapshot) (int64, error) {
	shared, err := s.sharedEntity(link)
	if err != nil {
		return 0, err
	}
	occupant, err := entityAt(then.Tree(), link.Root)
	if err != nil || shared != noEntity && occupant == shared {
		return 0, err
	}
	return then.Revision(), nil
}

// linkCreationRevision returns the revision that was the latest when a link was made.
func (s *Site) linkCreationRevision(link *accounts.Link) (int64, error) {
	if link.Revision != 0 {
		return link.Revision, nil
	}
	return s.links.at(s.db, link.Made)
}
