package stardust

import (
	"io"

	"github.com/stardustdb/stardust/internal/db/core"
)

// PluginStream is an upload that writes one payload, or a reader of a published
// payload; see [Objects.Upload] and [Objects.Open]. An upload implements io.Writer and
// io.ReaderFrom, and publishes with Finish. A reader implements io.Reader, io.Seeker,
// io.ReaderAt and io.WriterTo. An unsupported operation returns StatusInvalidArgument.
//
// Calls on one stream are serialized, except that ReadAts run concurrently; separate
// streams run at the same time. Close it when done; after that, and after the database
// closes, every call but Close returns StatusClosed.
type PluginStream core.Stream

// Write is [Upload.Write].
func (s *PluginStream) Write(p []byte) (n int, err error) { return (*core.Stream)(s).Write(p) }

// ReadFrom is [Upload.ReadFrom].
func (s *PluginStream) ReadFrom(r io.Reader) (n int64, err error) {
	return (*core.Stream)(s).ReadFrom(r)
}

// Read is [Reader.Read].
func (s *PluginStream) Read(p []byte) (n int, err error) { return (*core.Stream)(s).Read(p) }

// ReadAt is [Reader.ReadAt].
func (s *PluginStream) ReadAt(p []byte, offset int64) (n int, err error) {
	return (*core.Stream)(s).ReadAt(p, offset)
}

// Seek is [Reader.Seek].
func (s *PluginStream) Seek(offset int64, whence int) (position int64, err error) {
	return (*core.Stream)(s).Seek(offset, whence)
}

// WriteTo is [Reader.WriteTo].
func (s *PluginStream) WriteTo(w io.Writer) (n int64, err error) { return (*core.Stream)(s).WriteTo(w) }

// Finish is [Upload.Finish], but returns a document with the members digest, size and deduplicated.
func (s *PluginStream) Finish() (*Document, error) {
	published, err := (*Upload)(s).Finish()
	if err != nil {
		return nil, err
	}
	return published.document(), nil
}

// Size returns the payload's size in bytes: the full size for a reader, or the bytes written so far for an upload. It
// works after Close, too.
func (s *PluginStream) Size() int64 { return (*core.Stream)(s).Size() }

// Close is [Upload.Close] or [Reader.Close].
func (s *PluginStream) Close() error { return (*core.Stream)(s).Close() }
