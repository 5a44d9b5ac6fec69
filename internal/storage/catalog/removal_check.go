package catalog

// # The problem
//
// A replica applies another file's forgets while its reads wait. Most forgets change a few rows of many, so the
// replica should neither rebuild an index nor check every row. But a damaged removal must still be refused.
//
// # Invariants
//
//   - The tables were consistent before the removal. So only the changed nodes and the deleted rows can break a rule.
//   - A replayed history may pass through states in which two nodes share a name. So each node that changes is
//     detached: it lives in memory, outside the unique index of names.
//
// # Steps
//
//  1. Each node is detached when a fact first changes it.
//  2. The detached nodes are written back, in their final states.
//  3. Their places in the tree are checked, and that nothing refers to a deleted payload or chunk.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ncruces/go-sqlite3"
)

// currentNode returns a node that is about to change. It detaches the node if t.detachedNodes is not nil.
func (t *Tx) currentNode(entity int64) (n Node, found bool, err error) {
	if detached, isDetached := t.detachedNodes[entity]; isDetached {
		if detached == nil {
			return Node{}, false, nil
		}
		return *detached, true, nil
	}
	n, found, err = t.Node(entity)
	if err != nil || !found || t.detachedNodes == nil {
		return n, found, err
	}
	t.detachedNodes[entity] = new(n)
	return n, true, t.conn.exec(`DELETE FROM node WHERE entity = ?`, entity)
}

// attachNodes writes the detached nodes back, and returns the entities of all that were detached, ascending.
func (t *Tx) attachNodes() (changed []int64, _ error) {
	detached := t.detachedNodes
	t.detachedNodes = nil
	if detached[Root] != nil {
		return nil, corrupt("the root has a parent, a name or a digest")
	}
	delete(detached, Root)
	changed = slices.Sorted(maps.Keys(detached))
	for _, entity := range changed {
		n := detached[entity]
		if n == nil {
			continue
		}
		taken, err := t.conn.queryInt(`SELECT 1 FROM node WHERE parent = ? AND name = ?`, n.Parent, []byte(n.Name))
		if err != nil || taken != 0 {
			return nil, cmp.Or(err, errEqualNames())
		}
		err = t.insertNode(n)
		if err != nil {
			return nil, err
		}
	}
	return changed, nil
}

func errEqualNames() error { return corrupt("two nodes have the same name") }

// checkChanges is [Tx.checkReferences] for tables in which only the nodes in changed have changed, and only the given
// payloads and chunks were deleted.
func (t *Tx) checkChanges(ctx context.Context, changed []int64, payloads []Payload, chunks []Chunk) (first error) {
	c := checker{view: &t.View, reportProblem: func(problem error) { first = cmp.Or(first, problem) }}
	err := c.run(ctx,
		func() error { return t.checkPlacesInTree(changed) },
		func() error { return t.checkPayloadsUnused(payloads) },
		func() error { return c.checkUsersOf(chunks) },
		c.checkGaps)
	return errors.Join(first, err)
}

// checkPlacesInTree checks that each of the entities is connected to the root by directories, and has children only if
// it is a directory.
func (t *Tx) checkPlacesInTree(entities []int64) error {
	connected := map[int64]bool{Root: true} // directories that lead to the root
	for _, entity := range entities {
		n, found, err := t.Node(entity)
		if err == nil && found {
			err = t.checkLeadsToRoot(n.Parent, connected)
		}
		if err != nil {
			return err
		}
		if found && !n.File {
			continue
		}
		child, err := t.conn.queryInt(`SELECT entity FROM node WHERE parent = ? LIMIT 1`, entity)
		if err != nil || child != 0 {
			return cmp.Or(err, corrupt("node %d: its parent %d is not a directory", child, entity))
		}
	}
	return nil
}

// checkLeadsToRoot checks that entity and its ancestors are directories, and adds them to connected.
func (t *Tx) checkLeadsToRoot(entity int64, connected map[int64]bool) error {
	climbed := make(map[int64]bool)
	for !connected[entity] {
		n, found, err := t.Node(entity)
		switch {
		case err != nil:
			return err
		case !found || n.File:
			return corrupt("node %d has children, and is not a directory", entity)
		case climbed[entity]:
			return corrupt("node %d is not reachable from the root", entity)
		}
		climbed[entity] = true
		entity = n.Parent
	}
	maps.Copy(connected, climbed)
	return nil
}

// checkPayloadsUnused checks that no version of a file has one of the deleted payloads.
func (t *Tx) checkPayloadsUnused(deleted []Payload) error {
	for i := range deleted {
		missing, err := t.conn.queryInt(`SELECT payload FROM (SELECT payload FROM node WHERE payload = ?1
			UNION ALL SELECT payload FROM version WHERE payload = ?1) WHERE payload NOT IN (SELECT id FROM payload) LIMIT 1`, deleted[i].ID)
		if err != nil || missing != 0 {
			return cmp.Or(err, errPayloadInUse(missing))
		}
	}
	return nil
}

func errPayloadInUse(row int64) error {
	return corrupt("payload row %d is removed, but a file has it", row)
}

// checkUsersOf checks each payload that lists the row of one of the deleted chunks.
func (c *checker) checkUsersOf(deleted []Chunk) error {
	if len(deleted) == 0 {
		return nil
	}
	rows, users := make(map[int64]bool), make(map[int64]bool)
	addUser := func(s *sqlite3.Stmt) (bool, error) {
		users[s.ColumnInt64(0)] = true
		return true, nil
	}
	for i := range deleted {
		rows[deleted[i].ID] = true
		// A payload of one chunk has no manifest, and has that chunk's digest.
		err := c.view.conn.query(`SELECT id FROM payload `+whereDigest+` AND chunk = ?2`, addUser, deleted[i].Digest[:], deleted[i].ID)
		if err != nil {
			return err
		}
	}
	err := c.view.eachManifestUse(rows, func(payload, _ int64) { users[payload] = true })
	if err != nil {
		return err
	}
	for row := range users {
		p, _, err := c.view.FindPayload(row)
		if err == nil {
			err = c.checkPayload(&p)
		}
		if err != nil {
			return fmt.Errorf("payload %v: %w", p.Digest, err)
		}
	}
	return nil
}
