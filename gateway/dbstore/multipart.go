package dbstore

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust"
	fileattributes "github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/objectstore"
)

// maxUploads bounds the uploads in progress that a Store remembers.
const maxUploads = 10_000

// uploads are the multipart uploads in progress.
type uploads struct {
	mu   sync.Mutex
	byID map[string]*upload
}

// upload is a multipart upload in progress. uploads.mu guards it.
type upload struct {
	id        string
	path      objectstore.Path
	initiated time.Time
	options   objectstore.MultipartOptions
	parts     map[int]part
	scratch   *engine.Scratch // holds the payloads of the parts
	// original is the file that the first part was copied from, if any, and copied has its attributes.
	original stardust.Record
	copied   fileattributes.Set
}

// part is an uploaded part, stored as a payload that no file names.
type part struct {
	objectstore.Part
	digest stardust.Digest
	md5    []byte
	source int64 // the entity of the file that the part was copied from, or zero
}

// PutMultipart implements objectstore.Store.
func (s *Store) PutMultipart(ctx context.Context, path objectstore.Path, options *objectstore.MultipartOptions) (objectstore.Upload, error) {
	return objectstore.NewUpload(ctx, s, path, options)
}

// CreateMultipart implements objectstore.MultipartStore.
func (s *Store) CreateMultipart(ctx context.Context, path objectstore.Path, options *objectstore.MultipartOptions) (string, error) {
	const op = storeop.CreateMultipart
	if options == nil {
		options = &objectstore.MultipartOptions{}
	}
	if err := errors.Join(checkKeys(ctx, path), checkText(options.Attributes, options.Tags)); err != nil {
		return "", s.wrapError(op, path, err)
	}
	if _, err := s.tree(ctx); err != nil {
		return "", s.wrapError(op, path, err)
	}
	u := &upload{id: rand.Text(), path: path, initiated: s.now().UTC(), options: *options, parts: make(map[int]part), scratch: (*core.DB)(s.db).Engine().NewScratch()}
	u.options.Attributes, u.options.Tags = options.Attributes.Clone(), maps.Clone(options.Tags)
	s.uploads.mu.Lock()
	defer s.uploads.mu.Unlock()
	if s.uploads.byID == nil {
		s.uploads.byID = make(map[string]*upload)
	}
	if len(s.uploads.byID) >= maxUploads {
		return "", s.wrapError(op, path, objectstore.Transient(errors.New("too many multipart uploads in progress: complete or abort some"), 0))
	}
	s.uploads.byID[u.id] = u
	return u.id, nil
}

// find returns the upload of an id.
func (u *uploads) find(path objectstore.Path, id string) (*upload, error) {
	if found := u.byID[id]; found != nil && found.path == path {
		return found, nil
	}
	return nil, objectstore.ErrUploadNotFound
}

// UploadPart implements objectstore.MultipartStore.
func (s *Store) UploadPart(ctx context.Context, path objectstore.Path, id string, number int, body objectstore.Body) (objectstore.Part, error) {
	p, err := s.uploadPart(ctx, path, id, number, body)
	if err != nil {
		return objectstore.Part{}, s.wrapError(storeop.UploadPart, path, err)
	}
	return objectstore.Part{Number: p.Number, ETag: p.ETag, Size: p.Size}, nil
}

func (s *Store) uploadPart(ctx context.Context, path objectstore.Path, id string, number int, body objectstore.Body) (p part, err error) {
	if err := errors.Join(checkKeys(ctx, path), body.Validate()); err != nil {
		return p, err
	}
	if err := objectstore.CheckPartNumber(number); err != nil {
		return p, err
	}
	s.uploads.mu.Lock()
	u, err := s.uploads.find(path, id)
	s.uploads.mu.Unlock()
	if err != nil {
		return p, err
	}
	content := body.Open()
	from, isCopy := s.sourceOfBody(content)
	var copied fileattributes.Set
	if isCopy && number == 1 {
		copied, err = from.attributesBeyondS3()
		if err != nil {
			return p, err
		}
	}
	sum := newMD5()
	published, err := s.db.Tree().WithContext(u.scratch.Context(ctx)).Publish(io.TeeReader(&exactSizeReader{r: content, left: body.Size()}, sum))
	if err != nil {
		return p, err
	}
	p.digest, p.md5, p.source = published.Digest, sum.Sum(nil), from.record.Entity
	p.Part = objectstore.Part{Number: number, ETag: hex.EncodeToString(p.md5), Size: published.Size, LastModified: s.now().UTC()}
	s.uploads.mu.Lock()
	defer s.uploads.mu.Unlock()
	if _, err := s.uploads.find(path, id); err != nil {
		return p, err // the upload was completed or aborted meanwhile
	}
	u.parts[number] = p
	if number == 1 {
		u.original, u.copied = from.record, copied
	}
	return p, nil
}

// CompleteMultipart implements objectstore.MultipartStore. It reads the parts
// again to find the digest of the whole, which keeps their chunks.
func (s *Store) CompleteMultipart(ctx context.Context, path objectstore.Path, id string, parts []objectstore.Part, options *objectstore.CompleteOptions) (*objectstore.PutResult, error) {
	if options == nil {
		options = &objectstore.CompleteOptions{}
	}
	result, err := s.completeUpload(ctx, path, id, parts, options)
	if err != nil {
		return nil, s.wrapError(storeop.CompleteMultipart, path, err)
	}
	return result, nil
}

func (s *Store) completeUpload(ctx context.Context, path objectstore.Path, id string, parts []objectstore.Part, options *objectstore.CompleteOptions) (*objectstore.PutResult, error) {
	if err := errors.Join(checkKeys(ctx, path), options.Mode.Validate(options.UpdateVersion)); err != nil {
		return nil, err
	}
	s.uploads.mu.Lock()
	u, err := s.uploads.find(path, id)
	var chosen []part
	var copied fileattributes.Set
	if err == nil {
		chosen, err = u.selectParts(parts)
		copied = u.attributesOfCopy(chosen)
	}
	s.uploads.mu.Unlock()
	if err != nil {
		return nil, err
	}
	w := objectWrite{path: path, mode: options.Mode, update: options.UpdateVersion, attributes: u.options.Attributes.WithMetadata(options.Metadata), tags: u.options.Tags}
	w.copied = copied
	var size int64
	digests := make([]stardust.Digest, len(chosen))
	for i, p := range chosen {
		size, digests[i] = size+p.Size, p.digest
	}
	result, err := s.write(ctx, w, func(to *writeTarget) (stardust.Record, error) {
		if err := to.setETag(storedETag{ETag: partsETag(chosen), Size: &size}); err != nil {
			return stardust.Record{}, err
		}
		if len(chosen) == 1 {
			return to.tree.PutPublished(to.in, chosen[0].digest, &to.options)
		}
		return to.tree.PutJoined(to.in, digests, &to.options)
	}, size)
	if err != nil {
		return nil, err
	}
	s.uploads.mu.Lock()
	defer s.uploads.mu.Unlock()
	delete(s.uploads.byID, id)
	u.scratch.Release()
	return result, nil
}

// attributesOfCopy returns the original's attributes if the parts are a copy of one whole file, as clients make of a
// large one. The lock is held.
func (u *upload) attributesOfCopy(parts []part) fileattributes.Set {
	missing := u.original.Size
	for _, p := range parts {
		if p.source != u.original.Entity {
			return nil
		}
		missing -= p.Size
	}
	if missing != 0 {
		return nil
	}
	return u.copied
}

// selectParts returns the parts that a completion names. The lock is held.
func (u *upload) selectParts(parts []objectstore.Part) ([]part, error) {
	err := objectstore.CheckParts(parts, 0, func(number int) (objectstore.Part, bool, error) {
		p, ok := u.parts[number]
		return p.Part, ok, nil
	})
	if err != nil {
		return nil, err
	}
	chosen := make([]part, len(parts))
	for i, want := range parts {
		chosen[i] = u.parts[want.Number]
	}
	return chosen, nil
}

// AbortMultipart implements objectstore.MultipartStore.
func (s *Store) AbortMultipart(_ context.Context, path objectstore.Path, id string) error {
	s.uploads.mu.Lock()
	defer s.uploads.mu.Unlock()
	u, err := s.uploads.find(path, id)
	if err == nil {
		delete(s.uploads.byID, id)
		u.scratch.Release()
	}
	return s.wrapError(storeop.AbortMultipart, path, err)
}

// ListParts implements objectstore.MultipartStore.
func (s *Store) ListParts(_ context.Context, path objectstore.Path, id string) iter.Seq2[objectstore.Part, error] {
	return func(yield func(objectstore.Part, error) bool) {
		s.uploads.mu.Lock()
		u, err := s.uploads.find(path, id)
		var parts []part
		if err == nil {
			parts = slices.SortedFunc(maps.Values(u.parts), func(a, b part) int { return a.Number - b.Number })
		}
		s.uploads.mu.Unlock()
		if err != nil {
			yield(objectstore.Part{}, s.wrapError(storeop.ListParts, path, err))
			return
		}
		for _, p := range parts {
			if !yield(p.Part, nil) {
				return
			}
		}
	}
}

// ListMultiparts implements objectstore.MultipartStore.
func (s *Store) ListMultiparts(_ context.Context, prefix string) iter.Seq2[objectstore.MultipartUpload, error] {
	return func(yield func(objectstore.MultipartUpload, error) bool) {
		s.uploads.mu.Lock()
		var all []objectstore.MultipartUpload
		for _, u := range s.uploads.byID {
			if strings.HasPrefix(string(u.path), prefix) {
				all = append(all, objectstore.MultipartUpload{Path: u.path, ID: u.id, Initiated: u.initiated})
			}
		}
		s.uploads.mu.Unlock()
		slices.SortFunc(all, objectstore.MultipartUpload.Compare)
		for _, one := range all {
			if !yield(one, nil) {
				return
			}
		}
	}
}
