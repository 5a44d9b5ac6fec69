package webdav

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/internal/download"
)

// get answers GET and HEAD. The protocol's library reads a file's beginning to guess
// its type, and reports a temporarily unreadable file as missing.
func (f *files) get(w http.ResponseWriter, r *http.Request, name string) {
	record, err := f.resolve(name)
	if err == nil && record.Kind == stardust.KindDirectory {
		http.Error(w, "use PROPFIND to list a directory", http.StatusMethodNotAllowed)
		return
	}
	if err == nil {
		err = f.send(w, r, record)
	}
	if err != nil {
		f.refuse(w, "get", name, err)
	}
}

// refuse answers a read with the status of its error.
func (f *files) refuse(w http.ResponseWriter, op, name string, err error) {
	f.failed = 0
	err = f.fail(op, name, err)
	http.Error(w, err.Error(), cmp.Or(f.failed, http.StatusNotFound))
}

// send sends a file. If it returns an error, nothing was sent.
func (f *files) send(w http.ResponseWriter, r *http.Request, record stardust.Record) error {
	about, err := f.info(f.tree, record)
	if err != nil {
		return err
	}
	reader, err := f.tree.Waiting().Open(record.Digest)
	if err != nil {
		return err
	}
	defer func() { _ = reader.Close() }() // always nil
	header := w.Header()
	header.Set("ETag", tag(record))
	header.Set("Content-Type", contentType(record))
	if err := download.Serve(w, r, about.ModTime(), reader); err != nil {
		unsent, ok := errors.AsType[*download.UnsentError](err)
		if ok {
			return unsent.Err
		}
		f.handler.options.Logger.Error("webdav: read aborted", "path", r.URL.Path, "error", err)
		panic(http.ErrAbortHandler)
	}
	return nil
}

// tag is a file's entity tag: the digest, as everywhere.
func tag(record stardust.Record) string { return `"` + record.Digest.String() + `"` }

// ETag implements webdav.ETager.
func (i *info) ETag(context.Context) (string, error) { return tag(i.record), nil }
