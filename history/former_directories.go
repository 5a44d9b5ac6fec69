package history

import (
	"context"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/nodes"
)

// formerDirectories collects the attributes of the deleted directories that restored nodes were in. A restore brings back
// only the last node of a path, or leaves the path as it is, so no other step would return those attributes.
type formerDirectories struct {
	db      *stardust.DB
	scope   Scope
	finder  deletionFinder
	handled map[directoryAt]bool
	lacking map[string]attributes.Set // by the absolute path of the directory that gets them
}

// directoryAt is a directory's entity, and the absolute path that the directory would have now.
type directoryAt struct {
	path   string
	entity int64
}

func newFormerDirectories(db *stardust.DB, scope Scope, finder deletionFinder) *formerDirectories {
	return &formerDirectories{db, scope, finder, make(map[directoryAt]bool), make(map[string]attributes.Set)}
}

// addParentsIn adds the directories above each node of a removal, except those that the removal itself brings back.
func (d *formerDirectories) addParentsIn(ctx context.Context, r *removal) error {
	for node := range r.top.all() {
		if !r.includes(node) {
			continue
		}
		if isDirectory(node.last) {
			d.handled[directoryAt{node.path, node.last.Record.Entity}] = true
		}
		if err := d.add(ctx, directoryAt{path.Dir(node.path), node.last.Record.Parent}); err != nil {
			return err
		}
	}
	return nil
}

// add adds a directory and those above it, as far as they were deleted. The top of the scope stays as it is.
func (d *formerDirectories) add(ctx context.Context, directory directoryAt) error {
	relative, within := d.scope.relativePath(absolutePath(directory.path))
	if !within || relative == "" || d.handled[directory] {
		return nil
	}
	d.handled[directory] = true
	name, err := d.finder.historyAt(directory.path)
	if err != nil || name.isTaken() && name.last.Record.Entity == directory.entity {
		return err
	}
	whole, err := name.past.Newest(0)
	if err != nil {
		return err
	}
	versions := whole.Versions()
	i := slices.IndexFunc(versions, func(v nodes.PathVersion) bool { return v.Removed && v.Record.Entity == directory.entity })
	if i < 0 {
		return nil // the directory has moved away, with its attributes
	}
	lacking, err := d.attributesToReturn(ctx, &versions[i], versions[i+1:])
	if err != nil {
		return err
	}
	if len(lacking) > 0 {
		maps.Copy(lacking, d.lacking[directory.path])
		d.lacking[directory.path] = lacking
	}
	return d.add(ctx, directoryAt{path.Dir(directory.path), versions[i].Record.Parent})
}

// attributesToReturn returns the attributes of a directory's last version that no later directory at its path has had,
// so that a value which somebody has since set or removed stays as it is. It omits the names with a namespace, because
// not every caller may set those on an existing directory.
func (d *formerDirectories) attributesToReturn(ctx context.Context, last *nodes.PathVersion, later []nodes.PathVersion) (attributes.Set, error) {
	then, node, err := d.scope.findBefore(ctx, d.db, last.Record.Entity, last.Until)
	if node == nil {
		return nil, err
	}
	lacking, err := readWrittenAttributes(then.Tree().WithContext(ctx), last.Record.Entity)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(lacking, func(name string, _ json.RawMessage) bool { return strings.Contains(name, "/") })
	for _, version := range later {
		if len(lacking) == 0 || !isDirectory(version) {
			continue
		}
		kept, err := d.db.KeptFrom(version.Since)
		if err != nil {
			return nil, err
		}
		had, err := readWrittenAttributes(kept.Tree().WithContext(ctx), version.Record.Entity)
		if err != nil {
			return nil, err
		}
		for name := range had {
			delete(lacking, name)
		}
	}
	return lacking, nil
}

// jobs returns the copies that set the collected attributes. They must follow the copies of the restored nodes.
func (d *formerDirectories) jobs() (jobs []copyJob) {
	for _, at := range slices.SortedFunc(maps.Keys(d.lacking), treepath.Compare) {
		directory := sourceNode{
			stardust.Entry{Record: stardust.Record{Kind: stardust.KindDirectory}},
			func(bool) (*stardust.Document, error) { return documentOf(d.lacking[at]) },
		}
		jobs = append(jobs, copyJob{to: at, originals: func(yield func(sourceNode, error) bool) { yield(directory, nil) }})
	}
	return jobs
}
