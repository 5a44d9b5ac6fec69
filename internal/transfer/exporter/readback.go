package exporter

import (
	"io"
	"os"
	"path"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// readBack reads a file of the export's directory, so that a source need not fetch what is there. It keeps
// no descriptor between reads, since there is one for every file.
type readBack struct {
	root *os.Root
	path string
	// temporary is the file's name while it is being written, or nil.
	temporary atomic.Pointer[string]
}

// ReadAt implements io.ReaderAt.
func (r *readBack) ReadAt(p []byte, offset int64) (int, error) {
	var file *os.File
	temporary := r.temporary.Load()
	if temporary != nil {
		file, _ = r.open(path.Join(path.Dir(r.path), *temporary)) // or it has its own name by now
	}
	if file == nil {
		var err error
		file, err = r.open(r.path)
		if err != nil {
			return 0, err
		}
	}
	defer func() { _ = file.Close() }() // only read from
	return file.ReadAt(p, offset)
}

func (r *readBack) open(name string) (*os.File, error) {
	info, err := r.root.Lstat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, os.ErrInvalid
	}
	return localfs.OpenRegular(r.root, name, info)
}

// writingTo tells a node's New where its content goes for now: to a writer of [localfs.Restorer.Save].
func (n *Node) writingTo(w io.Writer) {
	back, ok := n.New.(*readBack)
	if ok {
		back.temporary.Store(new(localfs.TemporaryOf(w)))
	}
}
