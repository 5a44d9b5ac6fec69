//go:build linux

package mount

import (
	"context"
	"errors"
	"time"
)

// defaultWriteBack is the default of Options.WriteBack. With the time between two looks and
// that of a commit, it stays within the 30 s after which Linux writes files back.
const defaultWriteBack = 20 * time.Second

// looksPerWriteBack is how often files are looked at within Options.WriteBack.
const looksPerWriteBack = 4

// writeBack commits the files that have had uncommitted writes for a while, until ctx ends.
func (s *shared) writeBack(ctx context.Context, after time.Duration) {
	tick := time.NewTicker(max(after/looksPerWriteBack, time.Millisecond))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for f := range s.allFiles() {
			if f.waited() > looksPerWriteBack {
				f.commitUnasked()
			}
		}
	}
}

// waited counts a look at the file, and returns how many have found uncommitted writes. A file
// that was only emptied waits for its content.
func (f *file) waited() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.looks++; !f.unsaved() || !f.edited || f.stopCommit != nil {
		f.looks = 0
	}
	return f.looks
}

// commitUnasked commits for no program, so a conflict is kept for the next close or fsync. Those
// find any other failure by trying again.
func (f *file) commitUnasked() {
	if f.turn.take(context.Background()) != nil {
		return
	}
	defer f.turn.end()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.looks = 0; !f.unsaved() {
		return
	}
	switch err := f.save(context.Background()); {
	case errors.Is(err, errConflict):
		f.untold = err
	case err != nil:
		f.view.log.Warn("cannot commit open file", "file", f.what(), "error", err)
	}
}
