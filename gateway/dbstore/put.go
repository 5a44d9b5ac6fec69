package dbstore

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"strings"

	"github.com/stardustdb/stardust"
	fileattributes "github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/objectstore"
)

// Put implements objectstore.Store, as one commit.
func (s *Store) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if options == nil {
		options = &objectstore.PutOptions{}
	}
	err := errors.Join(checkKeys(ctx, path), options.Mode.Validate(options.UpdateVersion), body.Validate())
	if err != nil {
		return nil, s.wrapError(storeop.Put, path, err)
	}
	write := objectWrite{
		path: path, mode: options.Mode, update: options.UpdateVersion,
		attributes: options.Attributes, tags: options.Tags,
	}
	content := body.Open()
	from, isCopy := s.sourceOfBody(content)
	if isCopy {
		write.copied, err = from.attributesBeyondS3()
		if err != nil {
			return nil, s.wrapError(storeop.Put, path, err)
		}
	}
	result, err := s.write(ctx, write, func(to *writeTarget) (stardust.Record, error) {
		if isCopy && from.record.Kind == stardust.KindFile && body.Size() == from.record.Size {
			return from.put(to)
		}
		return s.upload(ctx, to, &exactSizeReader{r: content, left: body.Size()})
	}, body.Size())
	if err != nil {
		return nil, s.wrapError(storeop.Put, path, err)
	}
	return result, nil
}

// objectWrite is an object to be written.
type objectWrite struct {
	path       objectstore.Path
	mode       objectstore.PutMode
	update     objectstore.UpdateVersion
	attributes objectstore.Attributes
	tags       map[string]string
	// copied has the attributes of a copy's source that S3 does not know.
	copied fileattributes.Set
}

// withCopiedAttributes returns the attributes that an S3 write sets, together with those that it
// copies from a source object.
func (w *objectWrite) withCopiedAttributes(own writtenAttributes) fileattributes.Set {
	var all fileattributes.Set
	text, _ := json.Marshal(own) // neither conversion can fail for this type
	_ = json.Unmarshal(text, &all)
	maps.Copy(all, w.copied)
	return all
}

// writeTarget is where and how a write's content is to be put.
type writeTarget struct {
	objectWrite
	tree    stardust.Tree
	in      string // the path in the database
	options stardust.PutOptions
	etag    string
}

// setETag makes the options store an ETag with the write's attributes.
func (t *writeTarget) setETag(etag storedETag) (err error) {
	t.etag = etag.ETag
	t.options.Attributes, err = toDocument(t.withCopiedAttributes(attributesToWrite(t.attributes, t.tags, etag)))
	return err
}

// upload puts a body, whose MD5 becomes the ETag.
func (s *Store) upload(ctx context.Context, to *writeTarget, body io.Reader) (record stardust.Record, err error) {
	if err := to.tree.CheckPut(to.in, &to.options); err != nil { // refuse before reading the body
		return record, err
	}
	sum := newMD5()
	upload, err := to.tree.WithContext(ctx).Waiting().Upload()
	if err != nil {
		return record, err
	}
	defer upload.Close()
	if _, err := upload.ReadFrom(io.TeeReader(body, sum)); err != nil {
		return record, err
	}
	digest, err := (*core.Stream)(upload).Digest()
	if err == nil {
		err = to.setETag(storedETag{ETag: hex.EncodeToString(sum.Sum(nil)), SHA256: digest.String()})
	}
	if err != nil {
		return record, err
	}
	return to.tree.PutUpload(to.in, upload, &to.options)
}

// write stores an object. put commits the content, and must first call writeTarget.setETag.
func (s *Store) write(ctx context.Context, w objectWrite, put func(*writeTarget) (stardust.Record, error), size int64) (*objectstore.PutResult, error) {
	tree, err := s.tree(ctx)
	if err == nil {
		err = checkText(w.attributes, w.tags)
	}
	if err != nil {
		return nil, err
	}
	if isFolder(w.path) {
		return s.putFolder(ctx, w, size)
	}
	to := &writeTarget{objectWrite: w, tree: tree, in: s.treePath(w.path), options: s.putOptions()}
	to.options.New = w.mode == objectstore.Create
	if w.mode == objectstore.Update {
		current, err := s.latestObject(ctx, w.path)
		if errors.Is(err, objectstore.ErrNotFound) || err == nil && !matchesUpdate(w.update, current) {
			return nil, fmt.Errorf("%w: the object has changed or is missing", objectstore.ErrPrecondition)
		}
		if err != nil {
			return nil, err
		}
		to.options.ExpectedRevision, to.options.ExpectedEntity = current.Revision, current.Entity
	}
	record, err := put(to)
	switch {
	case err == nil:
		return &objectstore.PutResult{ETag: to.etag, Version: versionIDOf(record)}, nil
	case w.mode == objectstore.Update && errors.Is(err, stardust.StatusNotFound):
		return nil, fmt.Errorf("%w: %w", objectstore.ErrPrecondition, err)
	case errors.Is(err, stardust.StatusNotFound):
		_, noBucket := s.root(tree)
		return nil, cmp.Or(noBucket, err)
	case errors.Is(err, stardust.StatusInvalidArgument), status.HasCode(err, stardust.CodeOtherKind):
		return nil, cmp.Or(s.kindConflictError(tree, w.path), err)
	}
	return nil, err
}

// putOptions returns options that create the directories of a key, but never the bucket, which may have been deleted
// meanwhile.
func (s *Store) putOptions() stardust.PutOptions {
	names := strings.FieldsFunc(s.dir, func(c rune) bool { return c == '/' })
	return stardust.PutOptions{Parents: true, ExistingParents: len(names)}
}

// exactSizeReader reads a body, and fails if it is shorter or longer than its declared size.
type exactSizeReader struct {
	r    io.Reader
	left int64
}

func (e *exactSizeReader) Read(p []byte) (int, error) {
	n, err := e.r.Read(p)
	e.left -= int64(n)
	switch {
	case e.left < 0:
		return 0, fmt.Errorf("%w: the body is longer than its size", objectstore.ErrInvalidOption)
	case err == io.EOF && e.left > 0:
		return n, io.ErrUnexpectedEOF
	}
	return n, err
}

// Copy implements objectstore.Store. No byte of the content moves.
func (s *Store) Copy(ctx context.Context, from, to objectstore.Path, options *objectstore.CopyOptions) error {
	_, err := s.copy(ctx, from, to, options)
	return s.wrapError(storeop.Copy, from, err)
}

// copy copies an object, and returns the source's ETag.
func (s *Store) copy(ctx context.Context, from, to objectstore.Path, options *objectstore.CopyOptions) (etag string, _ error) {
	if options == nil {
		options = &objectstore.CopyOptions{}
	}
	if err := checkKeys(ctx, from, to); err != nil {
		return "", err
	}
	if options.Mode == objectstore.Update {
		return "", fmt.Errorf("%w: a copy over an expected version", objectstore.ErrUnsupported)
	}
	tree, err := s.view(ctx)
	if err != nil {
		return "", err
	}
	record, err := s.find(tree, from)
	if err != nil {
		return "", err
	}
	source, err := s.objectMeta(tree, from, record)
	if err != nil {
		return "", err
	}
	w := objectWrite{path: to, mode: options.Mode}
	if w.attributes, w.tags, err = readAttributes(tree, record); err != nil {
		return "", err
	}
	if options.Attributes != nil {
		w.attributes = *options.Attributes
	}
	if isFolder(from) && !isFolder(to) {
		// A directory has no payload; as a file it is an empty one.
		_, err = s.Put(ctx, to, objectstore.Bytes(nil), &objectstore.PutOptions{Mode: w.mode, Attributes: w.attributes, Tags: w.tags})
		return source.ETag, err
	}
	original := copySource{tree, record}
	w.copied, err = original.attributesBeyondS3()
	if err != nil {
		return "", err
	}
	_, err = s.write(ctx, w, original.put, record.Size)
	return source.ETag, err
}

// copySource is a file to be copied, and the state of the tree that it was found in.
type copySource struct {
	tree   stardust.Tree
	record stardust.Record
}

// attributesBeyondS3 returns the attributes of programs and of WebDAV, which no S3 request can name.
func (from copySource) attributesBeyondS3() (all fileattributes.Set, _ error) {
	d, err := nodes.Attributes(from.tree, from.record.Entity)
	if err == nil {
		err = d.Decode(&all)
	}
	maps.DeleteFunc(all, func(name string, _ json.RawMessage) bool {
		return !fileattributes.IsOfProgram(name) && name != fileattributes.NameDAV
	})
	return all, err
}

// put writes a copy of the source file. The copy has the original's permissions and time, since S3
// clients rename by copying, and its ETag.
func (from copySource) put(to *writeTarget) (stardust.Record, error) {
	o, err := objectOf(from.tree, from.record)
	if err == nil {
		err = to.setETag(storedETag{ETag: o.etag, SHA256: from.record.Digest.String()})
	}
	if err != nil {
		return stardust.Record{}, err
	}
	file, err := nodes.FileAttributes(from.tree, from.record.Entity)
	if err != nil {
		return stardust.Record{}, err
	}
	itself := to.update.Version == o.version
	if !itself && (file.HasMode || file.Symlink || !file.ModTime.IsZero()) {
		file.Mode &= fs.ModePerm // drop setuid, setgid and sticky bits, as cp does
		to.options.File = &file
	}
	return to.tree.PutPublished(to.in, from.record.Digest, &to.options)
}

// Rename implements objectstore.Store: a Copy and a Delete.
func (s *Store) Rename(ctx context.Context, from, to objectstore.Path, options *objectstore.CopyOptions) error {
	etag, err := s.copy(ctx, from, to, options)
	if err == nil && from != to {
		_, err = s.remove(ctx, from, etag)
		if errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, objectstore.ErrPrecondition) {
			err = nil // another writer has deleted or replaced the source
		}
	}
	return s.wrapError(storeop.Rename, from, err)
}
