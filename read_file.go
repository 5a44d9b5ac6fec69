package stardust

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"math"

	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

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
