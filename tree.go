package stardust

import (
	"cmp"
	"context"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Tree is the files and directories of one database, or of a [Snapshot] of it, and the
// payloads that files name, in Go values. It has the operations of docs/reference/objects.md
// under the same names; [Objects] has the same ones in documents. A Tree is cheap to
// copy; all methods may be called concurrently.
//
// Entity 0 is the root directory, which has no record. An expected revision,
// taken from the record on which a program bases a write, refuses the write
// when the node has changed since; zero skips the check.
//
// Every operation returns an error of StatusUnavailable when the database does
// not enable the objects plugin, of StatusClosed when it is closed, of
// StatusEvaluationFailed when it meets damaged metadata, of StatusIO when the
// operating system fails it, and of StatusCanceled when the context of
// WithContext ends first. Writes return StatusConflict while the database holds
// writes, and StatusUnavailable on a read-only database or a snapshot. These
// come before any check of the arguments. Each method names its other errors.
type Tree struct {
	db         *DB
	at         int64
	ctx        context.Context //nolint:containedctx // see WithContext
	waits      bool
	isLocal    bool // see local
	byChecksum bool // see byPath
}

// WithContext returns the same operations bound to a context: they end with
// StatusCanceled when it ends, and streams opened through it stop reading and
// writing. It suits one request of a server; do not keep the result longer.
func (v Tree) WithContext(ctx context.Context) Tree {
	v.ctx = ctx
	return v
}

// Waiting returns the same operations, but the streams of [Tree.Upload] and [Tree.Open] share the
// memory budget as the calls by path do. Any number of them may be open, and a slow one holds up no
// other. An upload that finds no room keeps its bytes in an encrypted temporary file beside the
// database. A reader holds no memory between calls.
//
// They return StatusOutOfMemory only if the budget is too small for one chunk, or if streams that
// do not wait have kept it full for 30 seconds. A failure of the disk may end such an upload for good.
func (v Tree) Waiting() Tree {
	v.waits = true
	return v
}

// byPath returns the tree for a program's read of a file, which waits and follows Options.ChecksumReads.
// Whatever copies content opens it by its digest.
func (v Tree) byPath() Tree {
	v.byChecksum = v.db != nil && v.db.options.ChecksumReads
	return v.Waiting()
}

func (v Tree) context() context.Context {
	if v.ctx == nil {
		return context.Background()
	}
	return v.ctx
}

// enabled checks that the database is open and has the objects plugin.
func (v Tree) enabled() error {
	switch {
	case v.db == nil || v.db.closed.Load():
		return commit.ErrClosed
	case v.db.options.Plugins.Objects == nil:
		return &Error{Status: StatusUnavailable, Message: "the database does not enable the objects plugin; open it with Options.Plugins.Objects set, or as a document plugins {objects {}}"}
	}
	return nil
}

// writable checks that a write can be made through v.
func (v Tree) writable() error {
	if err := v.enabled(); err != nil {
		return err
	}
	if v.at != catalog.Live {
		return &Error{Status: StatusUnavailable, Code: CodeReadOnly, Message: "a snapshot shows the past and cannot be written"}
	}
	return v.db.writable()
}

// readOne runs a single query, which is a snapshot in itself. It runs fn once,
// or not at all.
func (v Tree) readOne(fn func(*catalog.View) error) error {
	if err := v.readable(); err != nil {
		return err
	}
	return v.db.view(v.context(), v.at, false, fn)
}

// read runs queries that all see one snapshot. It runs fn once, or not at all.
func (v Tree) read(fn func(*catalog.View) error) error {
	if err := v.readable(); err != nil {
		return err
	}
	return v.db.view(v.context(), v.at, true, fn)
}

// look reads single rows of one snapshot, from the cache where it can. It may run fn twice.
func (v Tree) look(fn func(*catalog.Lookup) error) error {
	if err := v.readable(); err != nil {
		return err
	}
	if err := v.db.enter(); err != nil {
		return err
	}
	defer v.db.calls.Done()
	return v.db.engine().Catalog.Look(v.context(), v.at, fn)
}

// apply makes a change. It is the one way in which calls write the tree. The refusal of an edit is a *commit.EditError.
func (v Tree) apply(c *engine.Change) (commit.Result, error) {
	if err := v.db.enter(); err != nil {
		return commit.Result{}, err
	}
	defer v.db.calls.Done()
	return v.db.engine().Apply(v.context(), c)
}

func changeOf(edits ...commit.Edit) *engine.Change {
	return &engine.Change{Edits: commit.Edits{List: edits}}
}

// edit commits one edit by itself, and returns its node. badEdit is the error of its arguments.
func (v Tree) edit(op string, edit commit.Edit, badEdit error) (Record, error) {
	if err := cmp.Or(v.writable(), badEdit); err != nil {
		return Record{}, withOp(op, err)
	}
	r, err := v.apply(changeOf(edit))
	if err != nil {
		return Record{}, withOp(op, err)
	}
	return newRecord(&r.Nodes[0]), nil
}

// Record describes one node of the tree, as [Document.Decode] and the listing
// calls give it.
type Record struct {
	Entity   int64      `json:"entity"`
	Parent   int64      `json:"parent"`   // the parent directory's entity, 0 for the root
	Revision int64      `json:"revision"` // the transaction that last changed the node
	Name     string     `json:"name"`
	Kind     RecordKind `json:"kind"`
	Size     int64      `json:"size"` // of a file's payload, in bytes
	Digest   Digest     `json:"digest"`
}

// RecordKind is what a node is.
type RecordKind string

// The kinds of nodes.
const (
	KindFile      RecordKind = "file"
	KindDirectory RecordKind = "directory"
)

func newRecord(n *catalog.Node) Record {
	r := Record{
		Entity: n.Entity, Parent: n.Parent, Revision: n.Revision,
		Name: n.Name, Kind: KindDirectory,
	}
	if n.File {
		r.Kind, r.Size, r.Digest = KindFile, n.Size, n.Digest
	}
	return r
}

// recordValue is a record as a document's value, in the documented
// order of members.
func recordValue(r *Record) dust.Value {
	return new(recordArena).value(r)
}

// recordArena makes the records of a listing from a few large allocations; a
// block of zero makes each record on its own.
type recordArena struct {
	block   int // members allocated at a time
	members []dust.Member
}

func (a *recordArena) take(n int) []dust.Member {
	if len(a.members) < n {
		a.members = make([]dust.Member, max(n, a.block))
	}
	taken := a.members[:n:n]
	a.members = a.members[n:]
	return taken
}

func (a *recordArena) value(r *Record) dust.Value {
	count := 5
	if r.Kind == KindFile {
		count = 7
	}
	members := a.take(count)
	members[0] = dust.Member{Name: "entity", Value: dust.NewInt(r.Entity)}
	members[1] = dust.Member{Name: "parent", Value: dust.NewInt(r.Parent)}
	members[2] = dust.Member{Name: "revision", Value: dust.NewInt(r.Revision)}
	members[3] = dust.Member{Name: "name", Value: dust.NewString(r.Name)}
	members[4] = dust.Member{Name: "kind", Value: dust.NewString(string(r.Kind))}
	if r.Kind == KindFile {
		hex := a.take(1)
		hex[0] = dust.Member{Name: digest.Member, Value: dust.NewString(r.Digest.String())}
		members[5] = dust.Member{Name: "size", Value: dust.NewInt(r.Size)}
		members[6] = dust.Member{Name: "digest", Value: dust.NewObject(hex...)}
	}
	return dust.NewObject(members...)
}

// MarshalJSON returns the record as docs/reference/objects.md describes it: a directory
// has neither size nor digest.
func (r Record) MarshalJSON() ([]byte, error) {
	return dust.AppendJSON(nil, recordValue(&r)), nil
}
