package stardust

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Version is a node as it was from its Revision on.
type Version struct {
	Record
	// Until is the revision that ended it, zero if none has.
	Until int64
	// Removed says that Until removed the node rather than changed it.
	Removed bool
}

// History returns an entity's versions, the oldest first, all in memory. Removed
// nodes have a history, too.
//
// It returns StatusInvalidArgument when the entity is not a user entity, and
// StatusNotFound when no node ever had it.
func (v Tree) History(entity int64) ([]Version, error) {
	if err := v.enabled(); err != nil {
		return nil, withOp(opHistory, err)
	}
	if err := checkEntity("entity", entity); err != nil {
		return nil, withOp(opHistory, err)
	}
	var versions []Version
	err := v.read(func(view *catalog.View) error {
		err := view.History(entity, func(old *catalog.Version) bool {
			versions = append(versions, Version{newRecord(&old.Node), old.Until, old.Removed})
			return true
		})
		if err == nil && len(versions) == 0 {
			gaps, err := view.Gaps()
			if err == nil && gaps.After(entity) {
				err = &Error{Status: StatusNotFound, Code: CodeForgotten, Message: fmt.Sprintf("entity %d: not in any retained revision; others were forgotten", entity)}
			}
			return err
		}
		return err
	})
	if err == nil && len(versions) == 0 {
		err = notFound("entity %d: no file or directory ever had it", entity)
	}
	if err != nil {
		return nil, withOp(opHistory, err)
	}
	return versions, nil
}

func (old *Version) value() dust.Value {
	members := recordValue(&old.Record).Members()
	if old.Until != 0 {
		members = append(members, dust.Member{Name: "until", Value: dust.NewInt(old.Until)})
	}
	if old.Removed {
		members = append(members, dust.Member{Name: "removed", Value: dust.NewBool(true)})
	}
	return dust.NewObject(members...)
}

// MarshalJSON returns the version as [Objects.History] prints it.
func (old Version) MarshalJSON() ([]byte, error) {
	return dust.AppendJSON(nil, old.value()), nil
}

// Transaction is what one commit wrote.
type Transaction struct {
	// ID is the revision of everything that the commit touched.
	ID int64
	// Time is what the clock said at the commit, or [RunOptions.Time]. Retention and reads by
	// time go by it. A later commit may have an earlier time.
	Time time.Time
	// Facts are in the order in which they were written.
	Facts []Fact
	// Forgotten says that the revision was forgotten: it can't be read, and only the
	// facts that led to surviving data remain.
	Forgotten bool
}

// Fact says that from its transaction on an entity has a value of an attribute,
// or no longer has it.
type Fact struct {
	Entity    int64
	Attribute string
	// Value is an int64, a string, a Digest, or a *Document; nil when
	// Retracted.
	Value     any
	Retracted bool
}

// Transactions yields the transactions starting at id from, in order. It sees those
// that were committed when it began, with at most a few large ones in memory. It works
// without the objects plugin.
//
// Iteration stops at the first error: StatusEvaluationFailed for a damaged record
// (after yielding the records before it), or StatusClosed.
func (db *DB) Transactions(from int64) iter.Seq2[Transaction, error] {
	const op, page, pageFacts = "transactions", 64, 4096
	return func(yield func(Transaction, error) bool) {
		last, err := db.Snapshot()
		if err != nil {
			yield(Transaction{}, withOp(op, err))
			return
		}
		var gaps catalog.Gaps
		for next := max(from, 1); next <= last.revision; {
			var got []*catalog.Transaction
			facts := 0
			err := db.view(context.Background(), catalog.Live, true, func(v *catalog.View) (err error) {
				if gaps, err = v.Gaps(); err != nil {
					return err
				}
				return v.Transactions(next, func(t *catalog.Transaction) bool {
					if t.ID > last.revision {
						return false
					}
					got = append(got, t)
					facts += len(t.Facts)
					return len(got) < page && facts < pageFacts
				})
			})
			for _, t := range got {
				out, bad := newTransaction(t)
				out.Forgotten = gaps.Has(t.ID)
				if bad != nil {
					yield(Transaction{}, withOp(op, bad))
					return
				}
				// A forgotten purge stays in the log only for the record of its paths.
				hidden := out.Forgotten && len(t.Facts) == 1 && t.Facts[0].Attribute == catalog.AttributePurged
				if !hidden && !yield(out, nil) {
					return
				}
				next = t.ID + 1
			}
			if err != nil {
				yield(Transaction{}, withOp(op, err))
				return
			}
			if len(got) == 0 {
				return
			}
		}
	}
}

func newTransaction(t *catalog.Transaction) (Transaction, error) {
	out := Transaction{ID: t.ID, Time: t.Time, Facts: make([]Fact, len(t.Facts))}
	for i := range t.Facts {
		f := &t.Facts[i]
		out.Facts[i] = Fact{Entity: f.Entity, Attribute: f.Attribute}
		switch f.Value.Kind {
		case catalog.Retracted:
			out.Facts[i].Retracted = true
		case catalog.Int:
			out.Facts[i].Value = f.Value.Int
		case catalog.Text:
			out.Facts[i].Value = string(f.Value.Bytes)
		case catalog.DigestValue:
			out.Facts[i].Value = f.Value.Digest
		case catalog.JSON:
			v, err := dust.Parse(f.Value.Bytes, dust.JSON)
			if err != nil {
				return out, damaged(err, "transaction %d: attribute %s of entity %d", t.ID, tree.Quote(f.Attribute), f.Entity)
			}
			out.Facts[i].Value = newDocument(v)
		}
	}
	return out, nil
}

// PathHistory lists every node that has occupied one path, up to the revision at which
// it was requested. While [Tree.History] follows a node across renames, a PathHistory
// stays with the path, so it also finds removed nodes. It is safe for concurrent use.
type PathHistory struct {
	// Name is the path's last element, empty for the starting directory.
	Name string

	tree     Tree
	versions tree.PathHistory
}

// PathVersion is a version of a node during the revisions in which it had a path.
type PathVersion struct {
	Record Record
	// Since is the first of those revisions: the record's own revision, or the later
	// one that moved a directory above it. Passing it to [DB.KeptFrom] shows the
	// version at the path.
	Since int64
	// Until is the revision that changed it or took it away, zero if none has.
	Until int64
	// Removed says that Until removed the node, rather than changed or moved it.
	Removed bool
}

const opPathHistory = opHistory

// PathHistory returns the history of a path beneath a directory, 0 for the root. The
// path is as [Tree.Resolve] takes it. A path that never existed has no versions;
// versions that only forgotten revisions showed are left out.
//
// It returns StatusInvalidArgument when the directory is invalid or a part of the path is
// not a name.
func (v Tree) PathHistory(directory int64, path string) (PathHistory, error) {
	pinned, err := v.pin()
	if err = cmp.Or(err, checkParent("directory", directory)); err != nil {
		return PathHistory{}, withOp(opPathHistory, err)
	}
	return PathHistory{tree: pinned, versions: tree.Top(directory)}.Resolve(path)
}

// Resolve returns the history of a path beneath this one, with the errors of
// [Tree.PathHistory].
func (h PathHistory) Resolve(path string) (PathHistory, error) {
	err := h.tree.read(func(view *catalog.View) error {
		names, err := tree.SplitPath(path)
		for i := 0; err == nil && i < len(names); i++ {
			h.Name = names[i]
			h.versions, err = h.versions.Child(view, h.Name)
		}
		return err
	})
	if err != nil {
		return PathHistory{}, withOp(opPathHistory, err)
	}
	return h, nil
}

// Of returns the part of the history in which one node had the path. What is resolved beneath it
// is then what that node held while it was there.
func (h PathHistory) Of(entity int64) PathHistory {
	h.versions = slices.DeleteFunc(slices.Clone(h.versions), func(v tree.PathVersion) bool { return v.Entity != entity })
	return h
}

// Versions returns the versions that have occupied the path, oldest first. If one's
// Until differs from the next one's Since, the path did not exist in between. The empty
// path has no versions.
func (h PathHistory) Versions() []PathVersion {
	if h.Name == "" {
		return nil
	}
	versions := make([]PathVersion, len(h.versions))
	for i, one := range h.versions {
		versions[i] = PathVersion{Record: newRecord(&one.Node), Since: one.Since, Removed: one.Removed}
		if one.Until != catalog.Live {
			versions[i].Until = one.Until
		}
	}
	return versions
}

// Children yields the history of every name that a directory at the path has held, in
// name order starting at from, which may be empty. It keeps a few hundred versions in
// memory, plus all versions of one name. An error ends the iteration.
func (h PathHistory) Children(from string) iter.Seq2[PathHistory, error] {
	return func(yield func(PathHistory, error) bool) {
		for next, more := from, true; more; more = next != "" {
			var page []tree.PathHistory
			err := h.tree.read(func(view *catalog.View) (err error) {
				page, next, err = h.versions.Children(view, next)
				return err
			})
			if err != nil {
				yield(PathHistory{}, withOp(opPathHistory, err))
				return
			}
			for _, versions := range page {
				if !yield(PathHistory{versions[0].Name, h.tree, versions}, nil) {
					return
				}
			}
		}
	}
}
