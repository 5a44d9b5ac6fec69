package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"

	"github.com/stardustdb/stardust/internal/storage/container"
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
	return fillDraft(path, container.Options{Logger: log, Seal: sealing}, fill, func(c *container.Container) error {
		err := c.CloseAs(path)
		if errors.Is(err, fs.ErrExist) {
			err = &ExistsError{path + " appeared while the copy was written, and was not replaced"}
		}
		return err
	})
}

// fillDraft is writeDraft with finish to close and name the file.
func fillDraft(path string, o container.Options, fill func(*File) error, finish func(*container.Container) error) error {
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
	o.Create, o.Draft = true, true
	c, err := container.Open(partial, o)
	if err != nil {
		return &OpenError{partial, err}
	}
	draft := newFile(c)
	if err = fill(draft); err != nil {
		_ = draft.close() // what matters is why it failed
	} else {
		err = draft.closeWith(finish)
	}
	if err != nil {
		err = errors.Join(err, container.RemoveDraft(partial))
	}
	return err
}

// closeWith is close for a draft that is complete.
func (f *File) closeWith(finish func(*container.Container) error) error {
	f.Heap.Close()
	if err := f.Heap.CutEnd(); err != nil {
		return errors.Join(err, f.Container.Close())
	}
	return finish(f.Container)
}
