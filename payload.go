package stardust

import (
	"cmp"
	"io"
	"iter"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Digest is the SHA-256 of a payload's or a chunk's bytes: a comparable array
// of 32 bytes. Its String and its text form are 64 lower-case hexadecimal
// digits; in JSON it is {"#sha256": "…"} with those digits, and a plain string
// of digits is read, too.
type Digest = digest.Digest

// ParseDigest reads a digest from 64 hexadecimal digits in either case. It
// returns an error of StatusInvalidArgument for anything else.
func ParseDigest(s string) (Digest, error) {
	d, err := digest.Parse(s)
	return d, withOp("digest", err)
}

// digestToValue returns the digest as documents show it: {#sha256 hex}.
func digestToValue(d Digest) dust.Value {
	return dust.NewObject(dust.Member{Name: digest.Member, Value: dust.NewString(d.String())})
}

// Upload is one payload being written. Publish it with Finish, or abandon it with
// Close. Calls on one upload are serialized; separate uploads run at the same
// time. After Close, and after the database closes, every call but Close returns
// StatusClosed.
type Upload struct{ stream *PluginStream }

// Interfaces that Upload implements.
var (
	_ io.WriteCloser = (*Upload)(nil)
	_ io.ReaderFrom  = (*Upload)(nil)
)

// Upload begins the upload of one payload. Until the upload is finished or closed, it holds a buffer from the
// memory budget, which grows with the payload from 16 KiB to 4 MiB. A large upload uses up to three more buffers to
// work ahead while nobody else needs the memory.
//
// It returns StatusOutOfMemory when the buffer does not fit, and StatusConflict while the database holds writes.
// Uploads created through [Tree.Waiting] wait for memory instead.
func (v Tree) Upload() (*Upload, error) {
	stream, err := v.upload()
	if err != nil {
		return nil, err
	}
	return &Upload{stream}, nil
}

func (v Tree) upload() (*PluginStream, error) {
	if err := v.checkWritable(); err != nil {
		return nil, withOp(opUpload, err)
	}
	if err := v.context().Err(); err != nil {
		return nil, withOp(opUpload, err)
	}
	if v.waitsForMemory {
		return v.newStream(opUpload, &PluginStream{upload: v.db.engine().Payloads.NewWaitingUpload(v.db.engine().NewSpool())})
	}
	u, err := v.db.engine().Payloads.NewUpload(v.context())
	if err != nil {
		return nil, withOp(opUpload, err)
	}
	return v.newStream(opUpload, &PluginStream{upload: u})
}

// Publish stores all that a reader yields as a payload that no file names yet. It shares the memory
// budget as [Tree.Put] does, and returns the errors of [Upload.ReadFrom] and [Upload.Finish].
func (v Tree) Publish(from io.Reader) (Published, error) {
	upload, err := v.Waiting().Upload()
	if err != nil {
		return Published{}, err
	}
	defer func() { _ = upload.Close() }() // Close never fails
	if _, err := upload.ReadFrom(from); err != nil {
		return Published{}, err
	}
	return upload.Finish()
}

// pluginStream returns the underlying stream; u may be nil.
func (u *Upload) pluginStream() *PluginStream {
	if u == nil {
		return nil
	}
	return u.stream
}

// Write appends bytes to the payload. See [PluginStream.Write] for the errors.
func (u *Upload) Write(p []byte) (n int, err error) { return u.pluginStream().Write(p) }

// ReadFrom appends everything that r yields to the payload. See [PluginStream.ReadFrom] for cancellation and
// errors.
func (u *Upload) ReadFrom(r io.Reader) (n int64, err error) { return u.pluginStream().ReadFrom(r) }

// Finish publishes the payload atomically; see [PluginStream.Finish].
func (u *Upload) Finish() (Published, error) { return u.pluginStream().finish() }

// Digest ends the writing, and returns the digest that the payload will have. It publishes nothing. It is for
// callers that store the digest in the file's attributes with [Tree.PutUpload]. It returns the errors of
// [Upload.Write], and may be called again.
func (u *Upload) Digest() (Digest, error) {
	var d Digest
	stream := u.pluginStream()
	err := stream.withUpload(opUploadWrite, func(upload *payload.Upload) (err error) {
		d, err = upload.Digest(stream.ctx)
		return err
	})
	return d, err
}

// Size returns how many bytes were written so far.
func (u *Upload) Size() int64 { return u.pluginStream().Size() }

// Deduplicated reports whether [Tree.PutUpload] found that an equal payload was already published.
func (u *Upload) Deduplicated() bool {
	return u.pluginStream() != nil && u.stream.wasDeduplicated.Load()
}

// Close abandons the upload unless it finished: nothing is published and its space is
// reclaimed. It may be called again, and returns nil.
func (u *Upload) Close() error { return u.pluginStream().Close() }

// Published is the result of a finished upload.
type Published struct {
	Digest Digest `json:"digest"`
	Size   int64  `json:"size"` // in bytes
	// Deduplicated reports that an equal payload was already published.
	Deduplicated bool `json:"deduplicated"`
}

func (p Published) document() *Document {
	return newDocument(dust.NewObject(
		dust.Member{Name: "digest", Value: digestToValue(p.Digest)},
		dust.Member{Name: "size", Value: dust.NewInt(p.Size)},
		dust.Member{Name: "deduplicated", Value: dust.NewBool(p.Deduplicated)}))
}

// Reader reads a published payload, every chunk of which is verified against its digest
// first. Calls on one reader are serialized, except that ReadAts run concurrently;
// separate readers run at the same time. After Close, and after the database closes,
// every call but Close returns StatusClosed.
type Reader struct{ stream *PluginStream }

// Interfaces that Reader implements.
var (
	_ io.ReadSeekCloser = (*Reader)(nil)
	_ io.ReaderAt       = (*Reader)(nil)
	_ io.WriterTo       = (*Reader)(nil)
)

// Open opens a published payload for reading.
//
// It returns StatusNotFound when no payload with the digest is published, and
// StatusEvaluationFailed when the stored manifest is damaged.
func (v Tree) Open(digest Digest) (*Reader, error) {
	stream, err := v.open(digest)
	if err != nil {
		return nil, err
	}
	return &Reader{stream}, nil
}

func (v Tree) open(digest Digest) (*PluginStream, error) {
	return v.openPayloadStream(func(*catalog.Lookup) (Digest, error) { return digest, nil })
}

// openPayloadStream opens a stream on the payload whose digest find returns. The lookup and the open see the same
// snapshot.
func (v Tree) openPayloadStream(find func(*catalog.Lookup) (Digest, error)) (*PluginStream, error) {
	r, err := v.newReader((*payload.Store).NewReader, find)
	if err != nil {
		return nil, withOp(opOpen, err)
	}
	return v.newStream(opOpen, &PluginStream{reader: r})
}

// newReaderFunc creates a payload reader. It is [payload.Store.NewReader] or [payload.Store.NewWholeReader].
type newReaderFunc func(*payload.Store, *catalog.Lookup, *catalog.Content) (*payload.Reader, error)

// newReader uses open to create a reader of the payload whose digest find returns, within one snapshot. Unlike
// openPayloadStream, it does not wrap the reader in a stream.
func (v Tree) newReader(open newReaderFunc, find func(*catalog.Lookup) (Digest, error)) (r *payload.Reader, err error) {
	discard := func() {
		if r != nil {
			r.Close()
			r = nil
		}
	}
	err = v.lookupRows(func(l *catalog.Lookup) error {
		discard() // this callback may run twice; close the first run's reader
		digest, err := find(l)
		if err != nil {
			return err
		}
		content, err := l.Content(digest)
		if content == nil {
			return cmp.Or(err, tree.NotPublished("digest", digest))
		}
		r, err = open(v.db.engine().Payloads, l, content)
		return err
	})
	if err != nil {
		discard()
	} else if v.waitsForMemory {
		r.EnableWaitForMemory()
		r.SetChecksumsOnly(v.verifiesChecksumsOnly)
	}
	return r, err
}

// pluginStream returns the underlying stream; r may be nil.
func (r *Reader) pluginStream() *PluginStream {
	if r == nil {
		return nil
	}
	return r.stream
}

// VerifyDigests makes all later reads verify digests, even with [Options.ChecksumReads]. Call it if you store the
// content again, because damaged bytes would then get a valid digest of their own.
func (r *Reader) VerifyDigests() {
	if r.pluginStream() != nil {
		r.stream.reader.SetChecksumsOnly(false)
	}
}

// Read reads verified bytes from the current position. See [PluginStream.Read] for the errors.
func (r *Reader) Read(p []byte) (n int, err error) { return r.pluginStream().Read(p) }

// ReadAt reads len(p) bytes at offset, without moving the position. See [PluginStream.ReadAt].
func (r *Reader) ReadAt(p []byte, offset int64) (n int, err error) {
	return r.pluginStream().ReadAt(p, offset)
}

// Seek sets the position of the next read. See [PluginStream.Seek].
func (r *Reader) Seek(offset int64, whence int) (position int64, err error) {
	return r.pluginStream().Seek(offset, whence)
}

// WriteTo writes the payload, from the current position to the end, to w. See [PluginStream.WriteTo].
func (r *Reader) WriteTo(w io.Writer) (n int64, err error) { return r.pluginStream().WriteTo(w) }

// WriteN is like [Reader.WriteTo], but writes at most limit bytes.
func (r *Reader) WriteN(w io.Writer, limit int64) (n int64, err error) {
	return r.pluginStream().writeN(w, limit)
}

// Size returns the payload's size in bytes, also after Close.
func (r *Reader) Size() int64 { return r.pluginStream().Size() }

// Close frees what the reader holds. It may be called again, and returns nil.
func (r *Reader) Close() error { return r.pluginStream().Close() }

// Chunk is one chunk of a payload's manifest.
type Chunk struct {
	Digest Digest `json:"digest"`
	Size   int64  `json:"size"` // in bytes
	// Stored is the number of bytes that the chunk takes in the database file. It is less than Size if the chunk is
	// compressed, and zero if the chunk is not stored locally.
	Stored int64 `json:"-"`
}

// Manifest lists the chunks of a published payload.
type Manifest struct {
	Digest Digest  `json:"digest"`
	Size   int64   `json:"size"`             // in bytes
	Chunks []Chunk `json:"chunks,omitempty"` // in byte order
}

// Manifest returns a published payload's manifest. It holds the whole list in
// memory; [Tree.Chunks] streams it.
//
// It returns StatusNotFound when no payload with the digest is published, and
// StatusEvaluationFailed when the stored manifest is damaged.
func (v Tree) Manifest(digest Digest) (Manifest, error) {
	p, err := v.payloadInfo(digest)
	if err != nil {
		return Manifest{}, withOp(opManifest, err)
	}
	m := Manifest{Digest: digest, Size: p.Size}
	for c, err := range v.Chunks(digest) {
		if err != nil {
			return Manifest{}, err
		}
		m.Chunks = append(m.Chunks, c)
	}
	return m, nil
}

func (m *Manifest) value() dust.Value {
	members := []dust.Member{
		{Name: "digest", Value: digestToValue(m.Digest)},
		{Name: "size", Value: dust.NewInt(m.Size)},
	}
	if len(m.Chunks) > 0 {
		chunks := make([]dust.Value, len(m.Chunks))
		for i, c := range m.Chunks {
			chunks[i] = dust.NewObject(
				dust.Member{Name: "digest", Value: digestToValue(c.Digest)},
				dust.Member{Name: "size", Value: dust.NewInt(c.Size)})
		}
		members = append(members, dust.Member{Name: "chunks", Value: dust.NewArray(chunks...)})
	}
	return dust.NewObject(members...)
}

// Chunks yields the chunks of a published payload in byte order, in bounded
// memory however long the list is. It ends at an error, which is one of
// [Tree.Manifest]'s.
func (v Tree) Chunks(digest Digest) iter.Seq2[Chunk, error] {
	return func(yield func(Chunk, error) bool) {
		payload, err := v.payloadInfo(digest)
		if err != nil {
			yield(Chunk{}, withOp(opManifest, err))
			return
		}
		count := int64(0)
		for at := int64(0); at < payload.Size; {
			chunks, end, err := v.segmentChunks(&payload, at)
			if err != nil {
				yield(Chunk{}, withOp(opManifest, err))
				return
			}
			for _, c := range chunks {
				if !yield(c, nil) {
					return
				}
			}
			at, count = end, count+int64(len(chunks))
		}
		if count != payload.ChunkCount {
			yield(Chunk{}, withOp(opManifest, corruptionError(nil, "manifest of payload %v lists %d chunks, not %d", digest, count, payload.ChunkCount)))
		}
	}
}

func (v Tree) payloadInfo(digest Digest) (p catalog.Payload, err error) {
	err = v.readSingleQuery(func(view *catalog.View) (err error) {
		p, err = tree.Payload(view, "digest", digest)
		return err
	})
	return p, err
}

// segmentChunks returns the chunks of the manifest segment that covers the payload offset at, and the offset at
// which that segment ends.
func (v Tree) segmentChunks(p *catalog.Payload, at int64) (chunks []Chunk, end int64, err error) {
	err = v.read(func(view *catalog.View) error {
		found, ends, err := payload.SegmentChunks(view, p, at)
		for _, c := range found {
			chunks = append(chunks, Chunk{c.Digest, c.Size, c.LocalBytes()})
		}
		end = ends
		return err
	})
	return chunks, end, err
}
