package api

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/tus/tusd/v2/pkg/handler"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/grant"
	"github.com/stardustdb/stardust/gateway/internal/staging"
	"github.com/stardustdb/stardust/internal/base/system"
)

// Problem codes specific to resumable uploads.
const (
	codeTooMany = "too_many_uploads"
	codeBusy    = "busy"
)

// Keys under which accept passes request headers to NewUpload.
const (
	storedNew      = "new"
	storedReplaces = "replaces"
	storedPromised = "promised"
)

// tusStore stores uploads for the tus handler: in a staging area until they are
// complete, then in the database.
type tusStore struct {
	h    *Handler
	area *staging.Area
}

// accept validates an upload before it begins.
func (s *tusStore) accept(event handler.HookEvent) (handler.HTTPResponse, handler.FileInfoChanges, error) {
	changes := handler.FileInfoChanges{Storage: map[string]string{}}
	err := func() error {
		ctx := event.Context
		if err := mayWrite(ctx); err != nil {
			return err
		}
		path, err := tusPath(ctx, event.Upload.MetaData)
		if err != nil {
			return err
		}
		header := event.HTTPRequest.Header
		if isNew, err := mustBeNew(header); err != nil {
			return err
		} else if isNew {
			changes.Storage[storedNew] = "*"
		}
		if match := header.Get("If-Match"); match != "" {
			d, err := stardust.ParseDigest(strings.Trim(match, `"`))
			if err != nil {
				return badRequest(`If-Match: give one "DIGEST"`)
			}
			changes.Storage[storedReplaces] = d.String()
		}
		if header.Get("Content-Digest") != "" {
			want, err := promisedDigest(header)
			if err != nil {
				return err
			}
			changes.Storage[storedPromised] = hex.EncodeToString(want)
		}
		u := &staging.Upload{Path: path, Metadata: event.Upload.MetaData, New: changes.Storage[storedNew] != "", Replaces: changes.Storage[storedReplaces]}
		tree := s.h.now(ctx)
		options, err := tusOptions(tree, u)
		if err == nil {
			err = tree.CheckPut(path, options)
		}
		return tusCondition(u, err)
	}()
	return handler.HTTPResponse{}, changes, tusError(event.Context, err)
}

// tusPath returns an upload's destination path in the tree.
func tusPath(ctx context.Context, metadata handler.MetaData) (string, error) {
	path := metadata["path"]
	if path == "" {
		path = metadata["filename"]
	}
	if trim(path) == "" {
		return "", badRequest("Upload-Metadata: give the file's path: path BASE64")
	}
	return grant.From(ctx).Path(path), nil
}

// NewUpload implements handler.DataStore.
func (s *tusStore) NewUpload(ctx context.Context, info handler.FileInfo) (handler.Upload, error) {
	path, err := tusPath(ctx, info.MetaData)
	if err == nil {
		_, err = attributesToWrite(ctx, info.MetaData[attributesMetadata]) // refused before the bytes are sent
	}
	if err != nil {
		return nil, tusError(ctx, err)
	}
	g := grant.From(ctx)
	u, err := s.area.Create(staging.Upload{
		Owner: g.Name + g.Account, Root: trim(g.Root), Path: path, Size: info.Size, Metadata: info.MetaData,
		New: info.Storage[storedNew] != "", Replaces: info.Storage[storedReplaces], Promised: info.Storage[storedPromised],
	})
	if err != nil {
		return nil, tusError(ctx, err)
	}
	return &tusUpload{s, u.ID}, nil
}

// GetUpload implements handler.DataStore: another user's upload is reported as not
// found.
func (s *tusStore) GetUpload(ctx context.Context, id string) (handler.Upload, error) {
	u, err := s.area.Get(id)
	if err != nil || !owns(grant.From(ctx), &u) {
		return nil, tusError(ctx, staging.ErrNotFound)
	}
	return &tusUpload{s, id}, nil
}

// AsTerminatableUpload implements handler.TerminaterDataStore.
func (s *tusStore) AsTerminatableUpload(u handler.Upload) handler.TerminatableUpload {
	return u.(*tusUpload) // the store makes no others
}

type writtenKey struct{}

// withWritten gives a request a place for the version that it writes. The path may have another
// writer's version by the time of the answer.
func withWritten(r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), writtenKey{}, new(stardust.Record)))
}

// writtenBy returns that place.
func writtenBy(ctx context.Context) *stardust.Record {
	return ctx.Value(writtenKey{}).(*stardust.Record) // every request of the protocol has it
}

// tell adds information about the stored file to the final response.
func (s *tusStore) tell(event handler.HookEvent) (handler.HTTPResponse, error) {
	record := writtenBy(event.Context)
	if record.Entity == 0 {
		return handler.HTTPResponse{}, nil // an earlier request stored it
	}
	return tusHeader("ETag", etag(record.Digest)).MergeWith(tusHeader("Stardust-Revision", revisionHeader(record.Revision))), nil
}

// tusUpload is one upload.
type tusUpload struct {
	store *tusStore
	id    string
}

// GetInfo implements handler.Upload.
func (u *tusUpload) GetInfo(ctx context.Context) (handler.FileInfo, error) {
	got, err := u.store.area.Get(u.id)
	return handler.FileInfo{ID: got.ID, Size: got.Size, Offset: safe(&got), MetaData: got.Metadata}, tusError(ctx, err)
}

// WriteChunk implements handler.Upload.
func (u *tusUpload) WriteChunk(ctx context.Context, offset int64, from io.Reader) (int64, error) {
	n, err := u.store.area.Append(u.id, offset, from)
	if err != nil || n == 0 {
		return n, tusError(ctx, err)
	}
	if whole, err := u.store.area.Get(u.id); err != nil || whole.Offset < whole.Size {
		return n, tusError(ctx, err)
	}
	// A body that is too long, or breaks off before EOF, is not what was promised.
	// Without its last byte, the upload stays incomplete.
	var more [1]byte
	if _, err := from.Read(more[:]); err != io.EOF {
		return n - 1, handler.ErrSizeExceeded
	}
	return n, nil
}

// GetReader implements handler.Upload, for downloads, which are off.
func (u *tusUpload) GetReader(context.Context) (io.ReadCloser, error) {
	return nil, handler.ErrNotImplemented
}

// Terminate implements handler.TerminatableUpload.
func (u *tusUpload) Terminate(ctx context.Context) error {
	return tusError(ctx, u.store.area.Remove(u.id))
}

// FinishUpload implements handler.Upload: the file is written in one commit.
func (u *tusUpload) FinishUpload(ctx context.Context) error {
	// All bytes are here: a client that disconnects now need not send any again.
	tree := u.store.h.now(context.WithoutCancel(ctx))
	err := u.store.area.Finish(u.id, func(whole *staging.Upload, from io.Reader) error {
		options, err := tusOptions(tree, whole)
		if err == nil {
			options.Attributes, err = attributesToWrite(ctx, whole.Metadata[attributesMetadata])
		}
		if err == nil && whole.Promised != "" {
			var want []byte
			if want, err = hex.DecodeString(whole.Promised); err == nil {
				from = newPromisedReader(from, want)
			}
		}
		if err == nil {
			*writtenBy(ctx), err = tree.Put(whole.Path, from, options)
		}
		return tusCondition(whole, err)
	})
	if p, ok := errors.AsType[*Problem](err); ok && p.Code == codeBody {
		_ = u.store.area.Remove(u.id) // wrong bytes cannot be continued; at worst they expire
	}
	return tusError(ctx, err)
}

// tusOptions are those of the write that an upload becomes.
func tusOptions(tree stardust.Tree, u *staging.Upload) (*stardust.PutOptions, error) {
	file, err := withModified(tree, u.Path, u.Metadata[strings.ToLower(modifiedHeader)])
	options := &stardust.PutOptions{Parents: true, New: u.New, File: file}
	if u.Replaces == "" || err != nil {
		return options, err
	}
	record, err := tree.Resolve(u.Path)
	if err != nil {
		return nil, err
	}
	if record.Digest.String() != u.Replaces {
		return nil, staleDigest()
	}
	options.ExpectedRevision, options.ExpectedEntity = record.Revision, record.Entity
	return options, nil
}

// tusCondition gives a failed precondition the matching HTTP status.
func tusCondition(u *staging.Upload, err error) error {
	if err == nil || !u.New && u.Replaces == "" {
		return err
	}
	return conditionFailed(err)
}

// tusError gives an error the form that the protocol's handler answers with.
func tusError(ctx context.Context, err error) error {
	var known handler.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &known):
		return err
	case errors.Is(err, staging.ErrNotFound):
		err = newProblem(stardust.StatusNotFound, "", err.Error(), http.StatusNotFound)
	case errors.Is(err, staging.ErrBusy):
		err = newProblem(stardust.StatusConflict, codeBusy, err.Error(), http.StatusLocked)
	case errors.Is(err, staging.ErrTooMany):
		err = newProblem(stardust.StatusUnavailable, codeTooMany, err.Error(), http.StatusTooManyRequests)
	case system.IsFull(err):
		err = newProblem(stardust.StatusIO, stardust.CodeNoSpace, "there is no space for more of this upload: the bytes received so far are kept", http.StatusInsufficientStorage)
	}
	p := problemOf(err).told(ctx)
	text, failed := json.Marshal(p)
	if failed != nil {
		return failed
	}
	return handler.Error{ErrorCode: p.Code, Message: p.Message, HTTPResponse: handler.HTTPResponse{
		StatusCode: p.http, Body: string(text), Header: handler.HTTPHeader{"Content-Type": typeProblem},
	}}
}
