package dbstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/gateway/committed"
	"github.com/stardustdb/stardust/internal/gateway/public"
	"github.com/stardustdb/stardust/internal/gateway/s3store"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/objectstore"
)

// Store is a directory of a database. It may be used concurrently, also with other
// Stores and other writers of the same database. It holds nothing open; the
// database is the caller's to close.
type Store struct {
	db      *stardust.DB
	dir     string // the path of the directory, without slashes around it; "" is the root
	now     func() time.Time
	uploads uploads
	*sharedState
}

// sharedState is what the Stores of one handler have in common.
type sharedState struct {
	times committed.Times
	// retiring is held while versions are deleted: one call could bring back what another deletes.
	retiring  sync.Mutex
	histories keyHistoryCache
}

// Options are the options of [New].
type Options struct {
	// Now is the clock for the times shown of parts and uploads in progress; nil
	// means time.Now. Objects have the times of their commits.
	Now func() time.Time
}

var (
	_ objectstore.MultipartStore     = (*Store)(nil)
	_ objectstore.TagReader          = (*Store)(nil)
	_ objectstore.VersionedStore     = (*Store)(nil)
	_ objectstore.ConditionalDeleter = (*Store)(nil)
	_ s3store.TagStore               = (*Store)(nil)
	_ s3store.EncryptedStore         = (*Store)(nil)
	_ s3store.MarkerStore            = (*Store)(nil)
)

// New returns the Store of a directory, by its path from the root; "" is the root.
// The directory need not exist yet: until it does, calls fail with ErrNoBucket. The
// database must have the objects plugin.
func New(db *stardust.DB, directory string, options *Options) *Store {
	if options == nil {
		options = &Options{}
	}
	return newStore(db, directory, new(sharedState), options.Now)
}

func newStore(db *stardust.DB, directory string, with *sharedState, now func() time.Time) *Store {
	if now == nil {
		now = time.Now //nolint:forbidigo // the default clock
	}
	return &Store{db: db, dir: strings.Trim(directory, "/"), sharedState: with, now: now}
}

// String names the store.
func (s *Store) String() string { return "database directory " + "/" + s.dir }

// Encrypted implements s3.EncryptedStore.
func (s *Store) Encrypted() bool { return (*core.DB)(s.db).Encrypted() }

func (s *Store) wrapError(op string, path objectstore.Path, err error) error {
	if err == nil {
		return nil
	}
	return &objectstore.Error{Op: op, Store: s.String(), Path: string(path), Err: withStoreSentinel(err)}
}

// withStoreSentinel wraps a database error with the matching sentinel error of package objectstore.
func withStoreSentinel(err error) error {
	var own *stardust.Error
	if errors.Is(err, stardust.StatusOutOfMemory) || public.IsOverload(err) {
		return objectstore.Transient(fmt.Errorf("%w: %w", s3store.ErrBusy, err), 0)
	}
	if !errors.As(err, &own) {
		return err
	}
	var sentinel error
	switch own.Status {
	case stardust.StatusNotFound:
		sentinel = objectstore.ErrNotFound
	case stardust.StatusClosed:
		sentinel = objectstore.ErrClosed
	case stardust.StatusCanceled:
		sentinel = context.Canceled
		if errors.Is(err, context.DeadlineExceeded) {
			sentinel = context.DeadlineExceeded
		}
	case stardust.StatusUnavailable:
		if own.Code == stardust.CodeNotLocal {
			return objectstore.Transient(err, 0)
		}
		sentinel = objectstore.ErrPermissionDenied
	case stardust.StatusInvalidArgument:
		sentinel = objectstore.ErrInvalidOption
	case stardust.StatusConflict:
		switch own.Code {
		case stardust.CodeNameTaken:
			sentinel = objectstore.ErrAlreadyExists
		case stardust.CodeStaleRevision:
			sentinel = objectstore.ErrPrecondition
		case stardust.CodeOtherKind:
			sentinel = objectstore.ErrUnsupported
		default:
			return objectstore.Transient(err, 0)
		}
	case stardust.StatusIO:
		if own.Code != stardust.CodeNoSpace {
			return err
		}
		sentinel = objectstore.ErrNoSpace
	default:
		return err
	}
	return fmt.Errorf("%w: %w", sentinel, err)
}

// tree returns the latest tree, for writes. It fails if the store's directory is missing.
func (s *Store) tree(ctx context.Context) (stardust.Tree, error) {
	tree := s.db.Tree().WithContext(ctx)
	_, err := s.root(tree)
	return tree, err
}

// view returns a snapshot of the latest tree. It fails if the store's directory is missing.
func (s *Store) view(ctx context.Context) (stardust.Tree, error) {
	snapshot, err := s.db.Snapshot()
	if err != nil {
		return stardust.Tree{}, err
	}
	tree := snapshot.Tree().WithContext(ctx)
	_, err = s.root(tree)
	return tree, err
}

// root returns the entity of the directory that the store serves.
func (s *Store) root(tree stardust.Tree) (int64, error) {
	record, err := nodes.Resolve(tree, s.dir)
	switch {
	case errors.Is(err, stardust.StatusNotFound), err == nil && record.Kind != stardust.KindDirectory:
		return 0, fmt.Errorf("%w: there is no directory %q in the database", objectstore.ErrNoBucket, s.dir)
	case err != nil:
		return 0, err
	}
	return record.Entity, nil
}

// checkKeys returns ErrInvalidPath for a key that cannot be a tree path, and the error of
// an ended context.
func checkKeys(ctx context.Context, paths ...objectstore.Path) error {
	return objectstore.CheckPaths(ctx, checkPath, paths...)
}

func checkPath(path objectstore.Path) error {
	for segment := range strings.SplitSeq(strings.TrimSuffix(string(path), "/"), "/") {
		switch segment {
		case "":
			return invalidKey("%q has an empty segment, which no path in a database has", path)
		case ".", "..":
			return invalidKey("%q has the segment %q, which no path in a database has", path, segment)
		}
	}
	return nil
}

// invalidKey returns an ErrInvalidPath whose reason S3 clients are told.
func invalidKey(format string, args ...any) error {
	return &s3store.KeyError{Err: objectstore.ErrInvalidPath, Reason: fmt.Sprintf(format, args...)}
}

// kindConflictError returns the ErrUnsupported of a key that another node is in the way of: a file in place of one of
// the key's directories, or a directory in place of its file. It returns nil if it finds neither.
func (s *Store) kindConflictError(tree stardust.Tree, path objectstore.Path) error {
	const rule = "a database has no file and directory of one name"
	for end := 1; end <= len(path); end++ {
		isLast := end == len(path)
		if !isLast && path[end] != '/' {
			continue
		}
		record, err := nodes.Resolve(tree, s.treePath(path[:end]))
		isDirectory := record.Kind == stardust.KindDirectory
		switch {
		case err != nil:
			return nil
		case !isLast && !isDirectory:
			return &s3store.KeyError{Err: objectstore.ErrUnsupported, Reason: fmt.Sprintf("%q is a file, and %s", path[:end], rule)}
		case isLast && isDirectory && !isFolder(path):
			return &s3store.KeyError{Err: objectstore.ErrUnsupported, Reason: fmt.Sprintf("%q is a directory, and %s", path, rule)}
		}
	}
	return nil
}

// isFolder reports whether a path names a directory.
func isFolder(path objectstore.Path) bool { return strings.HasSuffix(string(path), "/") }

// treePath returns the path in the database for an object's key.
func (s *Store) treePath(path objectstore.Path) string {
	p := strings.TrimSuffix(string(path), "/")
	if s.dir == "" {
		return p
	}
	return s.dir + "/" + p
}

// find returns the record of an object: a file or, for a path that ends in "/", a
// directory that is an object. It returns ErrNotFound when there is none.
func (s *Store) find(tree stardust.Tree, path objectstore.Path) (stardust.Record, error) {
	record, err := nodes.Resolve(tree, s.treePath(path))
	switch {
	case errors.Is(err, stardust.StatusNotFound), errors.Is(err, stardust.StatusInvalidArgument):
		return record, objectstore.ErrNotFound // a file may be in the way
	case err != nil:
		return record, err
	case !isFolder(path):
		if record.Kind != stardust.KindFile {
			return record, objectstore.ErrNotFound
		}
		return record, nil
	case record.Kind != stardust.KindDirectory:
		return record, objectstore.ErrNotFound
	}
	is, err := isFolderObject(tree, record)
	if err == nil && !is {
		err = objectstore.ErrNotFound
	}
	return record, err
}

const opSetting = "configuration of a bucket"

// bucketSetting is an attribute of a bucket's directory that keeps a configuration, as XML.
type bucketSetting struct {
	*buckets
	attribute string
}

// load returns a bucket's stored configuration, or nil if it has none.
func (b bucketSetting) load(ctx context.Context, name string) ([]byte, error) {
	s := newStore(b.db, name, &b.sharedState, b.now)
	tree := b.db.Tree().WithContext(ctx)
	directory, err := s.root(tree)
	if err != nil {
		return nil, s.wrapError(opSetting, "", err)
	}
	value, _, err := readAttribute(tree, directory, b.attribute)
	if err != nil {
		return nil, s.wrapError(opSetting, "", err)
	}
	text, ok := value.Text()
	if !ok || text == "" {
		return nil, nil // absent, or written by another program in another form
	}
	return []byte(text), nil
}

// save stores a bucket's configuration. nil removes it.
func (b bucketSetting) save(ctx context.Context, name string, document []byte) error {
	s := newStore(b.db, name, &b.sharedState, b.now)
	directory, err := s.root(b.db.Tree().WithContext(ctx))
	if err != nil {
		return s.wrapError(opSetting, "", err)
	}
	var value any
	if document != nil {
		value = string(document)
	}
	text, err := json.Marshal(map[string]any{b.attribute: value})
	if err != nil {
		return err
	}
	patch, err := stardust.Parse(text, stardust.JSON)
	if err == nil {
		_, err = nodes.Patch(b.db.Tree().WithContext(ctx), directory, patch, 0)
	}
	return s.wrapError(opSetting, "", err)
}
