package dbstore

import (
	"container/heap"
	"context"
	"errors"
	"iter"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/objectstore"
)

// List implements objectstore.Store, for one revision, whatever is written
// meanwhile. It reads no more of a directory than it yields.
func (s *Store) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	if options == nil {
		options = &objectstore.ListOptions{}
	}
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		l := &lister{store: s, ctx: ctx, keyRange: keyRange{options.Prefix, options.Offset}, yield: func(meta objectstore.ObjectMeta) bool {
			return yield(meta, nil)
		}}
		err := ctx.Err()
		if err == nil {
			err = l.run()
		}
		if err != nil && !errors.Is(err, errStop) {
			yield(objectstore.ObjectMeta{}, s.wrapError(storeop.List, objectstore.Path(options.Prefix), err))
		}
	}
}

// ListWithDelimiter implements objectstore.Store.
func (s *Store) ListWithDelimiter(ctx context.Context, options *objectstore.ListOptions) (*objectstore.ListResult, error) {
	if options == nil {
		options = &objectstore.ListOptions{}
	}
	result := &objectstore.ListResult{}
	l := &lister{store: s, ctx: ctx, keyRange: keyRange{options.Prefix, options.Offset}, shallow: true}
	l.yield = func(meta objectstore.ObjectMeta) bool {
		path := string(meta.Path)
		if isFolder(meta.Path) && path != options.Prefix {
			result.CommonPrefixes = append(result.CommonPrefixes, path)
		} else {
			result.Objects = append(result.Objects, meta)
		}
		return true
	}
	err := ctx.Err()
	if err == nil {
		err = l.run()
	}
	if err != nil {
		return nil, s.wrapError(storeop.List, objectstore.Path(options.Prefix), err)
	}
	return result, nil
}

// errStop ends a listing's walk when the consumer stops iterating.
var errStop = errors.New("the list is not wanted any more")

// lister walks directories in the order of the keys.
type lister struct {
	keyRange
	store   *Store
	ctx     context.Context //nolint:containedctx // a lister lives only as long as one call
	tree    stardust.Tree
	shallow bool // yield directories rather than what is in them
	yield   func(objectstore.ObjectMeta) bool
}

func (l *lister) run() error {
	var err error
	if l.tree, err = l.store.view(l.ctx); err != nil {
		return err
	}
	base := l.baseDirectoryKey()
	entity, err := l.store.root(l.tree)
	if base == "" || err != nil {
		if err == nil {
			err = l.walk(entity, "")
		}
		return err
	}
	if checkPath(objectstore.Path(base)) != nil {
		return nil // no object is there
	}
	record, err := nodes.Resolve(l.tree, l.store.treePath(objectstore.Path(base)))
	switch {
	case errors.Is(err, stardust.StatusNotFound), errors.Is(err, stardust.StatusInvalidArgument), err == nil && record.Kind != stardust.KindDirectory:
		return nil
	case err != nil:
		return err
	}
	return l.yieldDirectory(record, base)
}

// yieldDirectory yields a directory, if it is an object, and its contents.
func (l *lister) yieldDirectory(record stardust.Record, base string) error {
	if l.wantsObject(base) {
		is, err := isFolderObject(l.tree, record)
		if is {
			err = l.emit(base, record)
		}
		if err != nil {
			return err
		}
	}
	return l.walk(record.Entity, base)
}

// walk yields what is in a directory whose keys begin with base. A tree is in
// the order of its names; a directory "a" has the key "a/", after a file "a.b",
// and is held back until then.
func (l *lister) walk(entity int64, base string) error {
	var held directoryHeap
	from := l.startIn(base)
	for _, name := range from.earlierDirectories() {
		if err := l.postponeDirectory(entity, base, name, &held); err != nil {
			return err
		}
	}
	record, err := l.child(entity, from.name)
	if err != nil {
		return err
	}
	if record != nil {
		if err := l.visitChild(base, *record, &held); err != nil {
			return err
		}
	}
	for record, err := range nodes.ChildrenAfter(l.tree, entity, from.name) {
		if err != nil {
			return err
		}
		if isPastPrefix(base+record.Name, l.prefix) {
			break
		}
		if err := l.visitChild(base, record, &held); err != nil {
			return err
		}
	}
	return l.listPostponed(base, "", &held)
}

// child returns a directory's child by name, nil when there is none.
func (l *lister) child(entity int64, name string) (*stardust.Record, error) {
	if name == "" {
		return nil, nil
	}
	record, err := l.tree.Lookup(entity, name)
	if errors.Is(err, stardust.StatusNotFound) || errors.Is(err, stardust.StatusInvalidArgument) {
		return nil, nil
	}
	return &record, err
}

// postponeDirectory postpones the named directory until its key is due in the listing, if the directory
// exists and may contain keys that the listing selects.
func (l *lister) postponeDirectory(entity int64, base, name string, held *directoryHeap) error {
	record, err := l.child(entity, name)
	if err == nil && record != nil && record.Kind == stardust.KindDirectory && l.wantsBelow(base+name+"/") {
		heap.Push(held, *record)
	}
	return err
}

// visitChild handles the next child of a directory, in the order of names: it yields a file, or holds a directory back
// until its key is due.
func (l *lister) visitChild(base string, record stardust.Record, held *directoryHeap) error {
	if err := l.listPostponed(base, record.Name, held); err != nil {
		return err
	}
	if record.Kind == stardust.KindDirectory {
		if l.wantsBelow(base + record.Name + "/") {
			heap.Push(held, record)
		}
		return nil
	}
	if !l.wantsObject(base + record.Name) {
		return nil
	}
	return l.emit(base+record.Name, record)
}

// listPostponed lists the postponed directories whose keys sort before a name, or all of them for
// "".
func (l *lister) listPostponed(base, before string, held *directoryHeap) error {
	for len(*held) > 0 && (before == "" || (*held)[0].Name+"/" < before) {
		record := heap.Pop(held).(stardust.Record)
		key := base + record.Name + "/"
		var err error
		if l.shallow {
			var wanted bool
			if wanted, err = l.wantsPrefix(key, record); err == nil && wanted {
				err = l.emit(key, record)
			}
		} else {
			err = l.yieldDirectory(record, key)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// wantsPrefix reports whether a directory is a common prefix to be listed: an object
// in it comes after the offset.
func (l *lister) wantsPrefix(key string, record stardust.Record) (bool, error) {
	if !strings.HasPrefix(key, l.prefix) {
		return false, nil
	}
	found := false
	below := &lister{store: l.store, ctx: l.ctx, tree: l.tree, keyRange: keyRange{key, l.offset}}
	below.yield = func(objectstore.ObjectMeta) bool { found = true; return false }
	err := below.yieldDirectory(record, key)
	if errors.Is(err, errStop) {
		err = nil
	}
	return found, err
}

func (l *lister) emit(key string, record stardust.Record) error {
	if err := l.ctx.Err(); err != nil {
		return err
	}
	if len(key) > objectstore.MaxPathLength {
		return nil // no client could ask for so long a key
	}
	meta, err := l.store.objectMeta(l.tree, objectstore.Path(key), record)
	if err == nil && !l.yield(meta) {
		err = errStop
	}
	return err
}

// directoryHeap is a min-heap of directories, ordered by their keys.
type directoryHeap []stardust.Record

func (d directoryHeap) Len() int           { return len(d) }
func (d directoryHeap) Less(i, j int) bool { return d[i].Name+"/" < d[j].Name+"/" }
func (d directoryHeap) Swap(i, j int)      { d[i], d[j] = d[j], d[i] }
func (d *directoryHeap) Push(x any)        { *d = append(*d, x.(stardust.Record)) }
func (d *directoryHeap) Pop() any {
	last := (*d)[len(*d)-1]
	*d = (*d)[:len(*d)-1]
	return last
}

// keyRange select the keys of a list: those with a prefix that sort after an offset.
type keyRange struct{ prefix, offset string }

// baseDirectoryKey returns the key of the directory that the prefix names, where a walk begins.
func (b keyRange) baseDirectoryKey() string { return b.prefix[:strings.LastIndexByte(b.prefix, '/')+1] }

func (b keyRange) wantsObject(key string) bool {
	return strings.HasPrefix(key, b.prefix) && key > b.offset
}

// wantsBelow reports whether a directory, given its key with "/", may contain
// something to be listed.
func (b keyRange) wantsBelow(key string) bool {
	return (strings.HasPrefix(key, b.prefix) || strings.HasPrefix(b.prefix, key)) &&
		(key > b.offset || strings.HasPrefix(b.offset, key))
}

// isPastPrefix reports whether no key from here on has the prefix.
func isPastPrefix(key, prefix string) bool {
	return key > prefix && !strings.HasPrefix(key, prefix) && !strings.HasPrefix(prefix, key)
}

// walkStart is where a walk of a directory begins.
type walkStart struct{ name string }

// startIn returns the smallest name in a directory that the listing may select.
func (b keyRange) startIn(base string) walkStart {
	after := func(bound string) string {
		rest, ok := strings.CutPrefix(bound, base)
		if !ok {
			return ""
		}
		name, _, _ := strings.Cut(rest, "/")
		return name
	}
	return walkStart{max(after(b.prefix), after(b.offset))}
}

// earlierDirectories returns the names that sort before the start, but whose keys as directories sort after it: "a" for "a-b",
// since its key is "a/".
func (s walkStart) earlierDirectories() []string {
	var names []string
	for i := 1; i < len(s.name); i++ {
		if s.name[i] < '/' {
			names = append(names, s.name[:i])
		}
	}
	return names
}
