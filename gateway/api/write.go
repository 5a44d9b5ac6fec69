package api

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"hash"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
)

func (h *Handler) putFile(w http.ResponseWriter, r *http.Request) {
	record, created, err := h.put(w, r)
	if err != nil {
		writeProblem(w, r, err)
		return
	}
	status := http.StatusOK
	if created {
		status = http.StatusCreated
	}
	w.Header().Set("ETag", etag(record.Digest))
	writeValue(w, r, status, record)
}

func (h *Handler) put(w http.ResponseWriter, r *http.Request) (record stardust.Record, created bool, err error) {
	if err := mayWrite(r.Context()); err != nil {
		return record, false, err
	}
	if r.Header.Get("Content-Range") != "" {
		return record, false, badRequest("Content-Range: not supported; use /v1/uploads to send a file in parts")
	}
	body, err := h.body(w, r)
	if err != nil {
		return record, false, err
	}
	tree := h.now(r.Context())
	options := &stardust.PutOptions{Parents: true}
	if options.New, err = mustBeNew(r.Header); err != nil {
		return record, false, err
	}
	matched, err := expected(tree, r)
	if err != nil {
		return record, false, err
	}
	options.ExpectedRevision, options.ExpectedEntity = matched.Revision, matched.Entity
	if options.File, err = withModified(tree, pathOf(r), r.Header.Get(modifiedHeader)); err != nil {
		return record, false, err
	}
	options.Attributes, err = attributesToWrite(r.Context(), r.URL.Query().Get("attributes"))
	if err != nil {
		return record, false, err
	}
	_, missing := tree.Resolve(pathOf(r))
	record, err = tree.Put(pathOf(r), body, options)
	return record, missing != nil, preconditionFailed(r, bodyError(err))
}

// modifiedHeader has a written file's modification time. In Upload-Metadata it is in lower case.
const modifiedHeader = "Stardust-Modified"

// withModified returns the attributes that give the file at a path a time; nil if the text is empty.
func withModified(tree stardust.Tree, path, text string) (*stardust.FileAttributes, error) {
	if text == "" {
		return nil, nil
	}
	modified, err := time.Parse(time.RFC3339, text)
	if year := modified.UTC().Year(); err != nil || year < 0 || year > 9999 {
		return nil, badRequest(modifiedHeader + ": give a time such as 2026-12-26T14:30:05Z")
	}
	var kept stardust.FileAttributes
	if old, absent := tree.Resolve(path); absent == nil {
		kept, err = tree.FileAttributes(old.Entity)
	}
	return &stardust.FileAttributes{ModTime: modified, Mode: kept.Mode, HasMode: kept.HasMode && !kept.Symlink}, err
}

// mustBeNew reads the If-None-Match of a write.
func mustBeNew(header http.Header) (bool, error) {
	value := header.Get("If-None-Match")
	if value != "" && value != "*" {
		return false, badRequest("If-None-Match: a write takes only *")
	}
	return value == "*", nil
}

// body returns the bytes of a request: at most as many as the handler accepts,
// and exactly those that the request promises.
func (h *Handler) body(w http.ResponseWriter, r *http.Request) (io.Reader, error) {
	if h.options.MaxUpload > 0 {
		if r.ContentLength > h.options.MaxUpload {
			return nil, tooLarge(h.options.MaxUpload)
		}
		r.Body = http.MaxBytesReader(w, r.Body, h.options.MaxUpload)
	}
	if r.Header.Get("Content-Digest") == "" {
		return r.Body, nil
	}
	want, err := promisedDigest(r.Header)
	if err != nil {
		return nil, err
	}
	return newPromisedReader(r.Body, want), nil
}

// promisedDigest reads Content-Digest.
func promisedDigest(header http.Header) ([]byte, error) {
	for one := range strings.SplitSeq(header.Get("Content-Digest"), ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(one), "=")
		if !strings.EqualFold(name, "sha-256") {
			continue
		}
		want, err := base64.StdEncoding.DecodeString(strings.Trim(value, ":"))
		if err != nil || len(want) != sha256.Size {
			return nil, badRequest("Content-Digest: " + value + " is not the base64 of a SHA-256 between colons")
		}
		return want, nil
	}
	return nil, badRequest("Content-Digest: give sha-256=:BASE64:")
}

// promisedReader fails at its end when the bytes are not those promised.
type promisedReader struct {
	from io.Reader
	hash hash.Hash
	want []byte
}

func newPromisedReader(from io.Reader, want []byte) *promisedReader {
	return &promisedReader{from, sha256.New(), want}
}

func (p *promisedReader) Read(b []byte) (int, error) {
	n, err := p.from.Read(b)
	p.hash.Write(b[:n])
	if err == io.EOF && subtle.ConstantTimeCompare(p.hash.Sum(nil), p.want) == 0 {
		return n, newProblem(stardust.StatusInvalidArgument, codeBody, "the body does not match Content-Digest: nothing was stored; send it again", http.StatusBadRequest)
	}
	return n, err
}

// expected returns the file that If-Match names, or the zero Record without
// the header.
func expected(tree stardust.Tree, r *http.Request) (none stardust.Record, _ error) {
	match := r.Header.Get("If-Match")
	if match == "" {
		return none, nil
	}
	record, err := tree.Resolve(pathOf(r))
	if err != nil {
		return none, preconditionFailed(r, err)
	}
	for one := range strings.SplitSeq(match, ",") {
		if one = strings.TrimSpace(one); one == "*" || one == etag(record.Digest) {
			return record, nil
		}
	}
	return none, staleDigest()
}

// preconditionFailed gives a conflict caused by a request precondition the matching
// HTTP status.
func preconditionFailed(r *http.Request, err error) error {
	if err == nil || r.Header.Get("If-Match") == "" && r.Header.Get("If-None-Match") == "" {
		return err
	}
	return conditionFailed(err)
}

func staleDigest() *Problem {
	return newProblem(stardust.StatusConflict, codeStaleDigest, "the file's digest does not match If-Match: read it again", http.StatusPreconditionFailed)
}

func conditionFailed(err error) error {
	p := problemOf(err)
	if p.http == http.StatusConflict && p.Code != stardust.CodeWritesHeld || p.http == http.StatusNotFound {
		failed := newProblem(stardust.StatusConflict, p.Code, p.Message, http.StatusPreconditionFailed)
		failed.cause = p.cause
		return failed
	}
	return p
}

func (h *Handler) deleteFile(w http.ResponseWriter, r *http.Request) {
	revisions, err := h.remove(r)
	if err != nil {
		writeProblem(w, r, err)
		return
	}
	if len(revisions) > 1 {
		w.Header().Set("Stardust-Revisions", removalOf(revisions).Revisions)
	}
	w.WriteHeader(http.StatusNoContent)
}

func (h *Handler) remove(r *http.Request) (revisions []int64, _ error) {
	if err := mayWrite(r.Context()); err != nil {
		return nil, err
	}
	if strings.Trim(r.PathValue("path"), "/") == "" {
		return nil, badRequest("path: the root cannot be removed")
	}
	tree := h.now(r.Context())
	matched, err := expected(tree, r)
	if err != nil {
		return nil, err
	}
	options := &stardust.DeleteOptions{Recursive: flag(r, "recursive"), ExpectedRevision: matched.Revision, ExpectedEntity: matched.Entity}
	revisions, err = tree.DeleteAll([]string{pathOf(r)}, options)
	if matched.Revision != 0 {
		err = preconditionFailed(r, err)
	}
	return revisions, err
}

func etag(d stardust.Digest) string { return `"` + d.String() + `"` }
