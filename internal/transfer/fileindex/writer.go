package fileindex

import (
	"bufio"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"sync"

	"github.com/zeebo/xxh3"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// Writer makes an index under a temporary name. Its methods may be called
// concurrently. An error of one is returned by Commit.
type Writer struct {
	path   string
	old    *Reader      // where directories are copied from; may be nil
	cipher *seal.Cipher // nil for a plain index

	mu          sync.Mutex
	file        *os.File
	out         *bufio.Writer
	offset      int64
	directories map[string]*pendingDirectory
	block       []byte
	fresh       bool // something differs from old
	err         error
}

// Create begins an index that will have a path, in a directory that is made when
// it is missing. The cipher, if not nil, encrypts it. The caller calls Commit or Abandon.
func Create(path string, old *Reader, cipher *seal.Cipher) (*Writer, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+newSuffix+"*")
	if err != nil {
		return nil, err
	}
	w := &Writer{path: path, old: old, cipher: cipher, file: file, out: bufio.NewWriterSize(file, 256<<10), directories: make(map[string]*pendingDirectory)}
	w.write([]byte(magic))
	return w, nil
}

func (w *Writer) write(b []byte) {
	if w.err == nil {
		_, w.err = w.out.Write(b)
	}
	w.offset += int64(len(b))
}

// writeBlock writes a block or the table, and returns its location.
func (w *Writer) writeBlock(b []byte) blockLocation {
	if w.cipher != nil {
		b = encrypt(w.cipher, b, w.offset)
	}
	p := blockLocation{w.offset, int64(len(b)), xxh3.Hash(b)}
	w.write(b)
	return p
}

// Add adds entries of a directory. For duplicate names, the last entry wins.
func (w *Writer) Add(path string, entries []Entry) {
	if len(entries) == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fresh = true
	w.block = w.block[:0]
	for i := range entries {
		w.block = appendEntry(w.block, &entries[i])
	}
	d := w.directory(path)
	d.blocks = append(d.blocks, w.writeBlock(w.block))
}

// pendingDirectory is a directory of the new index.
type pendingDirectory struct {
	directory
	kept []blockLocation // blocks of the old index that come before the others
}

func (w *Writer) directory(path string) *pendingDirectory {
	d := w.directories[path]
	if d == nil {
		d = new(pendingDirectory)
		w.directories[path] = d
	}
	return d
}

// Keep carries a directory over unchanged from the old index, before anything is added
// to it.
func (w *Writer) Keep(path string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if from := w.old.directories[path]; from != nil {
		d := w.directory(path)
		d.kept, d.complete = from.blocks, from.complete
	}
}

// KeepOthers carries over the directories of the old index that the new one lacks, if keep
// accepts their paths.
func (w *Writer) KeepOthers(keep func(path string) bool) {
	if w.old == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for path, from := range w.old.directories {
		if w.directories[path] == nil && keep(path) {
			w.directory(path).kept = from.blocks
		}
	}
}

// SetComplete says that the tree's directory holds the entries of the new index
// and nothing else, or that this is not known.
func (w *Writer) SetComplete(path string, complete bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if d := w.directory(path); d.complete != complete {
		d.complete, w.fresh = complete, true
	}
}

// Abandon removes the unfinished index.
func (w *Writer) Abandon() {
	_ = w.file.Close()           // the file is about to be removed
	_ = os.Remove(w.file.Name()) // a leftover is only a cache
}

// Commit ends the index and gives it its name. If it equals the old index, the old one
// is kept.
func (w *Writer) Commit(binding Binding) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.fresh && w.old != nil && binding == w.old.binding && len(w.directories) == len(w.old.directories) {
		w.Abandon()
		return nil
	}
	err := w.finish(&binding)
	if err == nil {
		err = system.Displace(w.file.Name(), w.path)
	}
	if err != nil {
		_ = os.Remove(w.file.Name()) // the original error matters more
	}
	return err
}

func (w *Writer) finish(binding *Binding) error {
	directories := make(map[string]*directory, len(w.directories))
	for path, d := range w.directories {
		if !w.copyKeptBlocks(d) {
			continue
		}
		directories[path] = &d.directory
	}
	table, err := appendTable(nil, binding, directories)
	if err != nil {
		return errors.Join(err, w.file.Close())
	}
	p := w.writeBlock(table)
	trailer := binary.LittleEndian.AppendUint64(nil, uint64(p.offset))
	trailer = binary.LittleEndian.AppendUint64(trailer, uint64(p.size))
	trailer = binary.LittleEndian.AppendUint64(trailer, p.sum)
	w.write(append(trailer, magic...))
	if w.err == nil {
		w.err = w.out.Flush()
	}
	return errors.Join(w.err, w.file.Close())
}

// copyKeptBlocks copies the blocks that a directory keeps from the old index to the new one. It reports
// whether they were intact: without them, nothing is known of the directory.
func (w *Writer) copyKeptBlocks(d *pendingDirectory) bool {
	var blocks []blockLocation
	for _, p := range d.kept {
		block, err := w.old.readBlock(p)
		if err != nil {
			return false
		}
		blocks = append(blocks, w.writeBlock([]byte(block)))
	}
	d.blocks = append(blocks, d.blocks...)
	return true
}
