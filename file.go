package stardust

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"strings"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
)

// PutOptions are the options of [Tree.Put]. A nil pointer means the zero value.
type PutOptions struct {
	// Parents creates missing parent directories, at most MaxNodes.
	Parents bool
	// ExistingParents is the number of leading directories of the path that must already exist, even with Parents.
	ExistingParents int
	// New refuses to replace a file that exists already.
	New bool
	// ExpectedRevision refuses the write unless the file is there and has this
	// revision. Zero skips the check.
	ExpectedRevision int64
	// ExpectedEntity also refuses the write, with the error of a stale revision, unless the file is this entity.
	// The revision alone can be ambiguous: all files of one commit have the same revision, and moving a directory
	// can bring another of those files to the path. ExpectedEntity requires ExpectedRevision. Zero skips the check.
	ExpectedEntity int64
	// File, if not nil, is file system metadata that is stored in the same commit. Without File, a file that gets
	// new content keeps its permissions and owner, loses its modification time, and is no longer a link.
	File *FileAttributes
	// HardLink, if not nil, is a hard link identifier that is stored with File. It is ignored without File. Files
	// with the same identifier and content are hard links to each other; "" means that the file has no hard links.
	HardLink *string
	// Attributes are set on the file in the same commit. The document is an object whose members replace the file's
	// attributes of the same names; a null member removes the attribute. Other attributes are unchanged. Names and
	// sizes are limited as for [DB.Patch]; a violation is StatusInvalidArgument, with a message that names it. Nil
	// changes no attributes.
	Attributes *Document
}

// Put stores everything that a reader yields as the file at a slash-separated path, and
// returns the file's record. It creates the file or replaces its content; a file that
// has the content already keeps its revision. Payload and name become visible in one
// commit: after an error neither is there, though the reader may have been read. Any number of
// calls share the memory budget; see [Tree.Waiting].
//
// It returns StatusInvalidArgument when the path has a part that is not a name, leads
// through a file, ends in "/" or names a directory; StatusNotFound when a directory on
// the way is missing and Parents is not set, or ExpectedRevision is set and the file is
// not there; StatusConflict with CodeNameTaken when New is set and the file is there,
// with CodeStaleRevision when ExpectedRevision is stale; and the errors of
// [Tree.Upload] and its methods. An error of the reader is returned as it is.
func (v Tree) Put(path string, from io.Reader, options *PutOptions) (Record, error) {
	file, err := v.putEdit(path, options)
	if err == nil {
		err = v.precheckWrite(file.Check) // fail early, before reading anything
	}
	if err != nil {
		return Record{}, singleEditError(opPut, err)
	}
	stream, err := v.Waiting().upload()
	if err != nil {
		return Record{}, singleEditError(opPut, err)
	}
	defer func() { _ = stream.Close() }() // Close never fails
	if _, err := stream.ReadFrom(from); err != nil {
		return Record{}, err
	}
	return v.commitUploadAsFile(stream, file)
}

// WriteFile is like [Tree.Put], but takes the content as a byte slice. It does not retain data.
func (v Tree) WriteFile(path string, data []byte, options *PutOptions) (Record, error) {
	if len(data) > chunk.Max { // more than one chunk: an upload processes chunks in parallel
		return v.Put(path, bytes.NewReader(data), options)
	}
	file, err := v.putEdit(path, options)
	if err != nil {
		return Record{}, singleEditError(opPut, err)
	}
	change := changeOf(file)
	change.Bytes = data
	if data == nil {
		change.Bytes = []byte{}
	}
	return recordFromPutResult(v.apply(change))
}

// recordFromPutResult converts the outcome of a put's commit to the file's record or a public error.
func recordFromPutResult(r commit.Result, err error) (Record, error) {
	if err != nil {
		return Record{}, singleEditError(opPut, err)
	}
	return newRecord(&r.Nodes[0]), nil
}

// singleEditError is like withOp, for a put or a patch outside a batch. If the expected node no longer exists, the
// error has CodeStaleRevision, but its status is the reason why the node is missing, such as StatusNotFound.
func singleEditError(op string, err error) error {
	r, ok := errors.AsType[*tree.RefusedError](err)
	if !ok || r.Gone == 0 {
		return withOp(op, err)
	}
	e := refusalToError(&tree.RefusedError{Reason: r.Gone, Message: r.Message})
	e.Code = CodeStaleRevision
	return withOp(op, e)
}

// CheckPut returns the error that [Tree.Put] would return before it reads anything: the
// path cannot name a file, or a condition does not hold.
func (v Tree) CheckPut(path string, options *PutOptions) error {
	file, err := v.putEdit(path, options)
	hasCondition := file.New || file.Expected != 0
	if err == nil && hasCondition {
		err = v.db.catchUpBeforeWriteCheck(v.context())
	}
	if err == nil {
		err = v.precheckWrite(file.Check)
	}
	return singleEditError(opPut, err)
}

// PutUpload finishes an upload and stores it as the file at a path. As with [Tree.Put], payload and name become
// visible in one commit. It is for callers that write the bytes themselves, preferably to an upload created through
// [Tree.Waiting]. After StatusOutOfMemory, or StatusConflict with CodeWritesHeld, it may be called again. After it
// succeeds, the only valid call on the upload is Close.
func (v Tree) PutUpload(path string, upload *Upload, options *PutOptions) (Record, error) {
	file, err := v.putEdit(path, options)
	if err != nil {
		return Record{}, singleEditError(opPut, err)
	}
	stream := upload.pluginStream()
	if stream == nil || stream.db != v.db {
		return Record{}, withOp(opPut, invalidArgumentError("upload: does not belong to this database"))
	}
	return v.commitUploadAsFile(stream, file)
}

// commitUploadAsFile publishes the stream's upload and applies the put edit file, in one commit.
func (v Tree) commitUploadAsFile(stream *PluginStream, file commit.Edit) (Record, error) {
	var r commit.Result
	var refusal error
	err := stream.withUpload(opPut, func(u *payload.Upload) error {
		d, err := stream.takeDraft(u)
		if err != nil {
			return err
		}
		r, err = v.db.engine().Apply(stream.ctx, changeWithContent(file, d))
		stream.wasDeduplicated.Store(err == nil && r.Deduplicated)
		if tree.Refused(err) {
			refusal = err
		}
		return err
	})
	return recordFromPutResult(r, cmp.Or(refusal, err))
}

// changeWithContent returns a change that consists of the put edit file, with the draft d as its content.
func changeWithContent(file commit.Edit, d *payload.Draft) *engine.Change {
	engine.AttachDraft(&file, d)
	change := changeOf(file)
	change.Drafts = []*payload.Draft{d}
	return change
}

// putEdit checks that the tree is writable and that the arguments are valid, and returns the edit that puts a file
// at path. The caller adds the content.
func (v Tree) putEdit(path string, options *PutOptions) (none commit.Edit, _ error) {
	if err := v.checkWritable(); err != nil {
		return none, err
	}
	if options == nil {
		options = new(PutOptions)
	}
	at, err := pathTarget(path)
	switch {
	case err != nil:
		return none, err
	case len(at.Names) == 0 || strings.HasSuffix(path, "/"):
		return none, invalidArgumentError("path %s: names a directory; the path of a file ends in its name", tree.Quote(path))
	case options.ExpectedRevision < 0:
		return none, invalidArgumentError("ExpectedRevision: %d is negative; 0 skips the check", options.ExpectedRevision)
	case options.New && options.ExpectedRevision != 0:
		return none, invalidArgumentError("New: conflicts with ExpectedRevision; give only one")
	case options.ExpectedEntity != 0 && options.ExpectedRevision == 0:
		return none, errEntityWithoutRevision()
	}
	value, covered, err := options.File.encodeWithHardLink(options.HardLink)
	if err != nil {
		return none, err
	}
	changes, err := v.db.attributesToChanges(options.Attributes, options.File)
	if err != nil {
		return none, err
	}
	edit := commit.Edit{Verb: commit.Put, At: at, New: options.New, Expected: options.ExpectedRevision, File: value, Speaks: covered, Changes: changes}
	edit.ExpectedEntity = options.ExpectedEntity
	if options.Parents {
		edit.MaxParents, edit.ExistingParents = MaxNodes-1, options.ExistingParents
	}
	return edit, nil
}

func errEntityWithoutRevision() error {
	return invalidArgumentError("ExpectedEntity: give ExpectedRevision too")
}

// PutPublished creates or replaces the file at a path, as [Tree.Put] does, with a payload that is already
// published. It returns the errors of Put, and StatusNotFound when the payload does not exist.
func (v Tree) PutPublished(path string, digest Digest, options *PutOptions) (Record, error) {
	file, err := v.putEdit(path, options)
	if err != nil {
		return Record{}, singleEditError(opPut, err)
	}
	file.Digest = digest
	return recordFromPutResult(v.apply(changeOf(file)))
}

// PutJoined stores the concatenation of published payloads as the file at a path, as [Tree.Put] does. It reads the
// parts to compute the digest of the whole, but reuses their chunks, so almost nothing is written. The parts may
// have been uploaded in any order, or concurrently. They stay published; see [ForgetOptions.Unnamed].
//
// PutJoined takes 4.25 MiB of the memory budget, and waits until that much is free. It returns the errors of Put,
// StatusNotFound when a part is not published, and StatusEvaluationFailed when a part is damaged.
func (v Tree) PutJoined(path string, parts []Digest, options *PutOptions) (Record, error) {
	file, err := v.putEdit(path, options)
	if err == nil {
		err = v.precheckWrite(file.Check)
	}
	payloads := make([]catalog.Payload, len(parts))
	for i := 0; i < len(parts) && err == nil; i++ {
		payloads[i], err = v.payloadInfo(parts[i])
	}
	if err != nil {
		return Record{}, singleEditError(opPut, err)
	}
	ctx, end, err := v.db.beginCancelableCall(v.context())
	if err != nil {
		return Record{}, singleEditError(opPut, err)
	}
	var r commit.Result
	d, err := v.db.engine().Payloads.Join(ctx, payloads)
	if err == nil {
		r, err = v.db.engine().Apply(ctx, changeWithContent(file, d))
	}
	return recordFromPutResult(r, end(err))
}

// maxReadPreallocation is the most memory, in bytes, that ReadFile allocates up front on the strength of a file's
// recorded size. For a larger file the buffer grows as content is read.
const maxReadPreallocation = 64 << 20

// ReadFile returns the verified content of the file at a path. The caller owns the result. A file of up to 256 KiB
// that is read repeatedly is served from a cache of verified content. [DB.Check] always reads the disk.
//
// It returns the errors of [Tree.OpenFile] and [Reader.Read].
func (v Tree) ReadFile(path string) ([]byte, error) {
	data, _, err := v.ReadVersion(path)
	return data, err
}

// ReadVersion is like [Tree.ReadFile], but also returns the record of the version that it read. A write that
// depends on the content should pass that record's revision as its expected revision.
func (v Tree) ReadVersion(path string) (data []byte, r Record, err error) {
	r, err = v.withFileReader(path, readAllInto(&data))
	if err != nil {
		return nil, Record{}, err
	}
	return data, r, nil
}

// readAllInto returns a function that reads a whole payload and stores the bytes in *data.
func readAllInto(data *[]byte) func(context.Context, *payload.Reader) error {
	return func(ctx context.Context, reader *payload.Reader) (err error) {
		size := reader.Size()
		if size > math.MaxInt/2 {
			return &Error{Status: StatusOutOfMemory, Message: "the file does not fit in memory; open it and read parts"}
		}
		if size <= maxReadPreallocation {
			*data = make([]byte, size)
			return reader.ReadAll(ctx, *data)
		}
		growing := bytes.NewBuffer(make([]byte, 0, maxReadPreallocation))
		_, _, err = reader.WriteTo(ctx, growing)
		*data = growing.Bytes()
		return err
	}
}

// ReadInto is like [Tree.ReadVersion], but reads the content into the beginning of buffer. If buffer is too short,
// it reads nothing, and returns the record and an error of StatusInvalidArgument that wraps io.ErrShortBuffer.
func (v Tree) ReadInto(path string, buffer []byte) (Record, error) {
	return v.withFileReader(path, func(ctx context.Context, reader *payload.Reader) error {
		if reader.Size() > int64(len(buffer)) {
			return &Error{Status: StatusInvalidArgument, Err: io.ErrShortBuffer}
		}
		return reader.ReadAll(ctx, buffer[:reader.Size()])
	})
}

// withFileReader calls read with a reader of the file at path, and returns the file's record. The reader does not
// outlive the call, so it need not be registered as a PluginStream.
func (v Tree) withFileReader(path string, read func(context.Context, *payload.Reader) error) (r Record, err error) {
	reader, err := v.withFileReadOptions().newReader((*payload.Store).NewWholeReader, func(view *catalog.Lookup) (_ Digest, err error) {
		r, err = recordAtPath(view, path)
		return r.Digest, cmp.Or(err, checkFile(path, &r))
	})
	if err != nil {
		return Record{}, withOp(opOpen, err)
	}
	return r, v.readAndClose(reader, read)
}

// readAndClose calls read with reader, and then closes reader.
func (v Tree) readAndClose(reader *payload.Reader, read func(context.Context, *payload.Reader) error) error {
	if err := v.db.beginCall(); err != nil {
		reader.Close()
		return withOp(opOpen, err)
	}
	defer v.db.activeCalls.Done()
	defer reader.Close()
	if reader.NeedsAtMostOneRead() { // a short read needs no cancelable task: DB.Close simply waits for it
		return withOp(opOpenRead, read(v.context(), reader))
	}
	return v.db.runCancelableCall(v.context(), opOpenRead, func(ctx context.Context) error { return read(ctx, reader) })
}
