package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"

	"github.com/stardustdb/stardust/internal/container"
)

// checkNew rejects a path that exists. The what argument names the operation, such as
// "a backup".
func checkNew(path, what string) error {
	switch _, err := os.Lstat(path); {
	case err == nil:
		return &ExistsError{path + " already exists; " + what + " makes a new file"}
	case errors.Is(err, fs.ErrNotExist):
		return nil
	default:
		return err
	}
}

// writeDraft fills a new file beside a path, and gives it that name when it is whole.
// After an error it is gone, and after a kill the next call removes it. It is encrypted
// unless sealing is nil.
func writeDraft(path string, log *slog.Logger, sealing *container.Sealing, fill func(*File) error) error {
	partial := path + ".partial"
	const advice = "its name is needed for the copy: move it away, or choose another name"
	switch err := container.RemoveDraft(partial); {
	case errors.Is(err, container.ErrNotDraft):
		return &ExistsError{partial + " is not what an interrupted copy left; " + advice}
	case errors.Is(err, container.ErrLocked):
		return &OpenError{partial, err}
	case err != nil:
		return &OpenError{partial, fmt.Errorf("%w; %s", err, advice)}
	}
	c, err := container.Open(partial, container.Options{Create: true, Draft: true, Logger: log, Seal: sealing})
	if err != nil {
		return &OpenError{partial, err}
	}
	draft := newFile(c)
	if err = fill(draft); err != nil {
		_ = draft.close() // what matters is why it failed
	} else if err = draft.closeAs(path); errors.Is(err, fs.ErrExist) {
		err = &ExistsError{path + " appeared while the copy was written, and was not replaced"}
	}
	if err != nil {
		err = errors.Join(err, container.RemoveDraft(partial))
	}
	return err
}

// closeAs is close for a draft that is complete, and gives it its name.
func (f *File) closeAs(path string) error {
	f.Heap.Close()
	if err := f.Heap.CutEnd(); err != nil {
		return errors.Join(err, f.Container.Close())
	}
	return f.Container.CloseAs(path)
}
