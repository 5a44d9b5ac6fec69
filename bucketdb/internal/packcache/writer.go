package packcache

import (
	"bytes"
	"errors"
	"io/fs"
	"os"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/base/system"
)

// blockSize is how many bytes of the disk a write takes at least.
const blockSize = 4 << 10

// Writer stores chunks of one pack. One goroutine at a time may store. A nil *Writer stores nothing.
type Writer struct {
	dir    *Dir
	pack   bucketformat.PackName
	file   *os.File // nil until the first chunk
	sealed []byte
}

// Stores reports whether the Dir takes more chunks.
func (d *Dir) Stores() bool {
	return d != nil && d.Limit > 0 && (d.MostStored <= 0 || d.stored.Load() < d.MostStored)
}

func (d *Dir) isCurrent() bool { return d.IsCurrent == nil || d.IsCurrent() }

// NewWriter returns a Writer for a pack, or nil if the Dir stores nothing. The caller closes it.
func (d *Dir) NewWriter(pack bucketformat.PackName) *Writer {
	if !d.Stores() {
		return nil
	}
	return &Writer{dir: d, pack: pack}
}

// PutPack stores the chunks of a whole pack.
func (d *Dir) PutPack(pack bucketformat.PackName, data []byte) {
	w := d.NewWriter(pack)
	if w == nil {
		return
	}
	defer w.Close()
	entries, err := bucketformat.DecodePack(data)
	if err != nil {
		return
	}
	if d.Cipher != nil {
		data = bytes.Clone(data)
	}
	var end int64
	for _, e := range entries {
		c := bucketformat.Chunk{Digest: e.Digest, Pack: pack, Offset: e.Location.Offset, StoredSize: e.Location.StoredSize}
		end = c.Offset + c.StoredSize
		d.crypt(&c, data[c.Offset:end], c.Offset)
	}
	w.write(data[bucketformat.FirstChunkOffset:end], bucketformat.FirstChunkOffset)
}

// Put stores the stored bytes of a chunk that was verified, and reports whether it did.
func (w *Writer) Put(c *bucketformat.Chunk, stored []byte) bool {
	if w == nil {
		return false
	}
	if w.dir.Cipher != nil {
		w.sealed = append(w.sealed[:0], stored...)
		stored = w.sealed
		w.dir.crypt(c, stored, c.Offset)
	}
	return w.write(stored, c.Offset)
}

func (w *Writer) write(p []byte, offset int64) bool {
	if w.file == nil && !w.open() {
		return false
	}
	if w.pack.IsEmbedded() && w.hasOtherBytes(p, offset) && !w.displace() {
		return false
	}
	_, err := w.file.WriteAt(p, offset)
	w.dir.countStored(max(int64(len(p)), blockSize))
	return err == nil
}

func (w *Writer) open() bool {
	if !w.dir.isCurrent() {
		return false
	}
	path := w.dir.pathOf(w.pack)
	f, err := system.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if errors.Is(err, fs.ErrNotExist) && os.MkdirAll(w.dir.path, 0o700) == nil {
		f, err = system.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	}
	if err == nil {
		w.file = f
	}
	return err == nil
}

// hasOtherBytes reports whether the file has something else than p at an offset. Zeros may be holes.
func (w *Writer) hasOtherBytes(p []byte, offset int64) bool {
	found := make([]byte, len(p))
	n, _ := w.file.ReadAt(found, offset) // the file may be shorter
	for i, b := range found[:n] {
		if b != 0 && b != p[i] {
			return true
		}
	}
	return false
}

// displace renames the file, and begins another. The old one may be the last copy of a commit that the bucket has lost.
func (w *Writer) displace() bool {
	path := w.file.Name()
	_ = w.file.Close()
	w.file = nil
	return os.Rename(path, path+displacedSuffix) == nil && w.open()
}

// ReadAt implements io.ReaderAt for what this Writer has stored of a pack that is not embedded, even if that was evicted
// meanwhile. It may be called concurrently.
func (w *Writer) ReadAt(p []byte, offset int64) (int, error) {
	n, err := w.file.ReadAt(p, offset)
	w.dir.crypt(&bucketformat.Chunk{Pack: w.pack}, p[:n], offset)
	return n, err
}

// Close withdraws the pack if a purge may have missed it.
func (w *Writer) Close() {
	if w == nil || w.file == nil {
		return
	}
	_ = w.file.Close()
	if !w.dir.isCurrent() {
		_ = os.Remove(w.file.Name())
	}
}
