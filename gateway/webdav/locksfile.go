package webdav

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
)

// openLocks reads the locks that a file keeps, if it is named. With an error there are none.
func openLocks(path string) (*locks, error) {
	l := &locks{path: path, now: time.Now, changes: make(map[*change]bool)} //nolint:forbidigo // clients count in real seconds
	if path == "" {
		return l, nil
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return l, nil
	}
	var kept []lock
	if err == nil {
		err = json.Unmarshal(text, &kept)
	}
	if err != nil {
		return l, err
	}
	for _, one := range kept {
		if !wellFormed(ownerName, one.Owner) {
			one.Owner = escape(one.Owner) // or it would spoil the listing of its directory
		}
		l.held = append(l.held, &one)
	}
	return l, nil
}

// save writes the file, if there is one. The caller holds mu.
func (l *locks) save() error {
	if l.path == "" {
		return nil
	}
	if len(l.held) == 0 {
		if err := os.Remove(l.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	text, err := json.Marshal(l.held)
	if err != nil {
		return err
	}
	written := l.path + ".new"
	if err := system.WritePrivate(written, text); err != nil {
		return errors.Join(err, os.Remove(written))
	}
	return system.Rename(written, l.path)
}
