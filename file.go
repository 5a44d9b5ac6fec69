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
	// Parents makes missing directories on the way, at most MaxNodes.
	Parents bool
	// ExistingParents is how many directories at the start of the path must exist all the same.
	ExistingParents int
	// New refuses to replace a file that exists already.
	New bool
	// ExpectedRevision refuses the write unless the file is there and has this
	// revision. Zero skips the check.
	ExpectedRevision int64
	// ExpectedEntity also refuses, as a stale revision does, unless the file is this entity. All files of
	// one commit have the same revision, and the move of a directory can bring another of them to the path.
	// It needs ExpectedRevision. Zero skips the check.
	ExpectedEntity int64
	// File, if not nil, is kept with the file in the same commit. Without it, a file that
	// gets new content keeps its permissions and owner, but not its time, and is no longer a link.
	File *FileAttributes
	// HardLink, if not nil, is kept with File, and ignored without it. Files with the same
	// identifier and content are hard links to each other; "" means that the file has none.
	HardLink *string
	// Attributes are given to the file in the same commit: an object whose members
	// replace the file's attributes of these names; null removes one. Others stay.
	// Names and sizes are bounded as by [DB.Patch]; StatusInvalidArgument says
	// which is wrong. Nil changes none.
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
	file, err := v.newFile(path, options)
	if err == nil {
		err = v.checkEarly(file.Check) // fail early, before reading anything
	}
	if err != nil {
		return Record{}, goneError(opPut, err)
	}
	stream, err := v.Waiting().upload()
	if err != nil {
		return Record{}, goneError(opPut, err)
	}
	defer func() { _ = stream.Close() }() // always nil
	if _, err := stream.ReadFrom(from); err != nil {
		return Record{}, err
	}
	return v.finishAs(stream, file)
}

// WriteFile is [Tree.Put] of bytes in memory. It does not keep them.
func (v Tree) WriteFile(path string, data []byte, options *PutOptions) (Record, error) {
	if len(data) > chunk.Max { // worth several processors
		return v.Put(path, bytes.NewReader(data), options)
	}
	file, err := v.newFile(path, options)
	if err != nil {
		return Record{}, goneError(opPut, err)
	}
	change := changeOf(file)
	change.Bytes = data
	if data == nil {
		change.Bytes = []byte{}
	}
	return putResult(v.apply(change))
}

func putResult(r commit.Result, err error) (Record, error) {
	if err != nil {
		return Record{}, goneError(opPut, err)
	}
	return newRecord(&r.Nodes[0]), nil
}

// goneError is withOp for a put or a patch that is no part of a batch. If the node that it expects is gone, it has the
// code of every stale revision, but the status that says why.
func goneError(op string, err error) error {
	r, ok := errors.AsType[*tree.RefusedError](err)
	if !ok || r.Gone == 0 {
		return withOp(op, err)
	}
	e := refused(&tree.RefusedError{Reason: r.Gone, Message: r.Message})
	e.Code = CodeStaleRevision
	return withOp(op, e)
}

// CheckPut returns the error that [Tree.Put] would return before it reads anything: the
// path cannot name a file, or a condition does not hold.
func (v Tree) CheckPut(path string, options *PutOptions) error {
	file, err := v.newFile(path, options)
	hasCondition := file.New || file.Expected != 0
	if err == nil && hasCondition {
		err = v.db.beforeDecision(v.context())
	}
	if err == nil {
		err = v.checkEarly(file.Check)
	}
	return goneError(opPut, err)
}

// PutUpload finishes an upload as the file at a path, as [Tree.Put] does with what a
// reader yields: payload and name become visible in one commit. It is for callers who
// write the bytes themselves, best to an upload of [Tree.Waiting].
// After StatusOutOfMemory or StatusConflict with CodeWritesHeld it may be called again;
// after it succeeded the upload can only be closed.
func (v Tree) PutUpload(path string, upload *Upload, options *PutOptions) (Record, error) {
	file, err := v.newFile(path, options)
	if err != nil {
		return Record{}, goneError(opPut, err)
	}
	stream := upload.plugin()
	if stream == nil || stream.db != v.db {
		return Record{}, withOp(opPut, invalid("upload: does not belong to this database"))
	}
	return v.finishAs(stream, file)
}

// finishAs publishes what was written and names it, in one commit.
func (v Tree) finishAs(stream *PluginStream, file commit.Edit) (Record, error) {
	var r commit.Result
	var refusal error
	err := stream.write(opPut, func(u *payload.Upload) error {
		d, err := stream.draftOf(u)
		if err != nil {
			return err
		}
		r, err = v.db.engine().Apply(stream.ctx, bringing(file, d))
		stream.deduplicated.Store(err == nil && r.Deduplicated)
		if tree.Refused(err) {
			refusal = err
		}
		return err
	})
	return putResult(r, cmp.Or(refusal, err))
}

// bringing returns the change of one put with its content.
func bringing(file commit.Edit, d *payload.Draft) *engine.Change {
	engine.Bring(&file, d)
	change := changeOf(file)
	change.Drafts = []*payload.Draft{d}
	return change
}

// newFile returns the put of a file at a path, without its content, if the database can be written.
func (v Tree) newFile(path string, options *PutOptions) (none commit.Edit, _ error) {
	if err := v.writable(); err != nil {
		return none, err
	}
	if options == nil {
		options = new(PutOptions)
	}
	at, err := splitPath(path)
	switch {
	case err != nil:
		return none, err
	case len(at.Names) == 0 || strings.HasSuffix(path, "/"):
		return none, invalid("path %s: names a directory; the path of a file ends in its name", tree.Quote(path))
	case options.ExpectedRevision < 0:
		return none, invalid("ExpectedRevision: %d is negative; 0 skips the check", options.ExpectedRevision)
	case options.New && options.ExpectedRevision != 0:
		return none, invalid("New: conflicts with ExpectedRevision; give only one")
	case options.ExpectedEntity != 0 && options.ExpectedRevision == 0:
		return none, entityWithoutRevision()
	}
	value, speaks, err := options.File.encodeLinked(options.HardLink)
	if err != nil {
		return none, err
	}
	changes, err := v.db.replacements(options.Attributes, options.File)
	if err != nil {
		return none, err
	}
	edit := commit.Edit{Verb: commit.Put, At: at, New: options.New, Expected: options.ExpectedRevision, File: value, Speaks: speaks, Changes: changes}
	edit.ExpectedEntity = options.ExpectedEntity
	if options.Parents {
		edit.MaxParents, edit.ExistingParents = MaxNodes-1, options.ExistingParents
	}
	return edit, nil
}

func entityWithoutRevision() error { return invalid("ExpectedEntity: give ExpectedRevision too") }

// PutPublished names a payload that is published already, as [Tree.Put] does
// with what it stores. It also returns StatusNotFound when the payload does not
// exist.
func (v Tree) PutPublished(path string, digest Digest, options *PutOptions) (Record, error) {
	file, err := v.newFile(path, options)
	if err != nil {
		return Record{}, goneError(opPut, err)
	}
	file.Digest = digest
	return putResult(v.apply(changeOf(file)))
}

// PutJoined is [Tree.Put] of the bytes of published payloads, one after the other. It reads
// them to find the digest of the whole, but keeps their chunks instead of cutting again, so
// that next to nothing is written. Parts may be uploaded in any order, or at the same time.
// They stay published; see [ForgetOptions.Unnamed].
//
// It takes 4.25 MiB of the memory budget, and waits for them. It also returns StatusNotFound when a part is not
// published, and StatusEvaluationFailed when one is damaged.
func (v Tree) PutJoined(path string, parts []Digest, options *PutOptions) (Record, error) {
	file, err := v.newFile(path, options)
	if err == nil {
		err = v.checkEarly(file.Check)
	}
	payloads := make([]catalog.Payload, len(parts))
	for i := 0; i < len(parts) && err == nil; i++ {
		payloads[i], err = v.payloadInfo(parts[i])
	}
	if err != nil {
		return Record{}, goneError(opPut, err)
	}
	ctx, end, err := v.db.task(v.context())
	if err != nil {
		return Record{}, goneError(opPut, err)
	}
	var r commit.Result
	d, err := v.db.engine().Payloads.Join(ctx, payloads)
	if err == nil {
		r, err = v.db.engine().Apply(ctx, bringing(file, d))
	}
	return putResult(r, end(err))
}

// readFileTrust is the size up to which ReadFile takes a record's word for how much memory it needs.
const readFileTrust = 64 << 20

// ReadFile returns the verified content of the file at a path. The caller owns the result.
// A file of up to 256 KiB that is read repeatedly comes from memory, where it was verified.
// [DB.Check] always reads the disk.
//
// It returns the errors of [Tree.OpenFile] and [Reader.Read].
func (v Tree) ReadFile(path string) ([]byte, error) {
	data, _, err := v.ReadVersion(path)
	return data, err
}

// ReadVersion is [Tree.ReadFile], and also returns the record of the version that it read. A write
// that depends on the content expects that record's revision.
func (v Tree) ReadVersion(path string) (data []byte, r Record, err error) {
	r, err = v.readWhole(path, readAllInto(&data))
	if err != nil {
		return nil, Record{}, err
	}
	return data, r, nil
}

// readAllInto returns a function that sets data to all that a reader has.
func readAllInto(data *[]byte) func(context.Context, *payload.Reader) error {
	return func(ctx context.Context, reader *payload.Reader) (err error) {
		size := reader.Size()
		if size > math.MaxInt/2 {
			return &Error{Status: StatusOutOfMemory, Message: "the file does not fit in memory; open it and read parts"}
		}
		if size <= readFileTrust {
			*data = make([]byte, size)
			return reader.ReadAll(ctx, *data)
		}
		growing := bytes.NewBuffer(make([]byte, 0, readFileTrust))
		_, _, err = reader.WriteTo(ctx, growing)
		*data = growing.Bytes()
		return err
	}
}

// ReadInto is [Tree.ReadVersion] into the beginning of a buffer. If that is too short, it reads nothing,
// and returns the record and StatusInvalidArgument around io.ErrShortBuffer.
func (v Tree) ReadInto(path string, buffer []byte) (Record, error) {
	return v.readWhole(path, func(ctx context.Context, reader *payload.Reader) error {
		if reader.Size() > int64(len(buffer)) {
			return &Error{Status: StatusInvalidArgument, Err: io.ErrShortBuffer}
		}
		return reader.ReadAll(ctx, buffer[:reader.Size()])
	})
}

// readWhole calls read with a reader of the file at a path. It needs no stream, since no caller keeps it.
func (v Tree) readWhole(path string, read func(context.Context, *payload.Reader) error) (r Record, err error) {
	reader, err := v.byPath().newReader((*payload.Store).NewWholeReader, func(view *catalog.Lookup) (_ Digest, err error) {
		r, err = recordAt(view, path)
		return r.Digest, cmp.Or(err, checkFile(path, &r))
	})
	if err != nil {
		return Record{}, withOp(opOpen, err)
	}
	return r, v.readWith(reader, read)
}

// readWith calls read with a reader, and closes that.
func (v Tree) readWith(reader *payload.Reader, read func(context.Context, *payload.Reader) error) error {
	if err := v.db.enter(); err != nil {
		reader.Close()
		return withOp(opOpen, err)
	}
	defer v.db.calls.Done()
	defer reader.Close()
	if reader.IsQuick() { // so Close can wait for it, and need not end it
		return withOp(opOpenRead, read(v.context(), reader))
	}
	return v.db.run(v.context(), opOpenRead, func(ctx context.Context) error { return read(ctx, reader) })
}
