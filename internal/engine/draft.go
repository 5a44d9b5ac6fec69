package engine

import (
	"cmp"
	"errors"
	"io/fs"
	"log/slog"
	"os"

	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/newfile"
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
// Until then it does not open as a database, and after an error it is gone. It is
// encrypted unless sealing is nil.
func writeDraft(path string, log *slog.Logger, sealing *container.Sealing, fill func(*File) error) error {
	partial := path + ".partial"
	if err := container.RemoveDraft(partial); errors.Is(err, container.ErrNotDraft) {
		return &ExistsError{partial + " is needed for the copy, and holds a complete database: somebody's, or that of a run that was killed at its very end; move it away"}
	} else if err != nil {
		return &OpenError{partial, err}
	}
	c, err := container.Open(partial, container.Options{Create: true, Draft: true, Logger: log, Seal: sealing})
	if err != nil {
		return &OpenError{partial, err}
	}
	draft := newFile(c)
	if err = fill(draft); err == nil {
		err = c.Finish()
	}
	if err = cmp.Or(err, draft.close()); err == nil {
		if err = newfile.NameDurably(partial, path); errors.Is(err, fs.ErrExist) {
			err = &ExistsError{path + " appeared while the copy was written, and was not replaced"}
		}
	}
	if err != nil {
		err = errors.Join(err, container.RemoveOwnDraft(partial))
	}
	return err
}
