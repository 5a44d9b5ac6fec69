package container

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// create makes a new file with an empty SQLite database in it. It is written
// and made durable under a temporary name first, so whoever finds the file under
// its own name finds it whole. The error is fs.ErrExist when somebody else made
// the file meanwhile.
func create(path string, o *Options) (err error) {
	if err := system.CheckName(filepath.Base(path)); err != nil {
		return fmt.Errorf("%w: %w", fs.ErrInvalid, err)
	}
	removeUnfinished(path)
	temp := unfinishedPrefix(path) + randomHex() + unfinishedSuffix
	f, err := system.OpenFile(temp, os.O_RDWR|os.O_CREATE|os.O_EXCL, newMode)
	if err != nil {
		if system.IsReadOnly(err) {
			err = fmt.Errorf("%w: %w", ErrReadOnly, err)
		}
		return err
	}
	defer func() {
		if closed := f.Close(); err == nil {
			err = closed
		}
		if err != nil {
			_ = system.Remove(temp) // what matters is why it failed
		}
	}()
	// Where there are no locks, the new file could never be opened.
	if _, err := newLocks(f).taken(writerByte); errors.Is(err, errors.ErrUnsupported) {
		return unsupported(err)
	}
	if err := writeEmpty(&disk{file: f, hook: o.Hook}, o); err != nil {
		return err
	}
	if err := o.Hook.run(Op{Kind: OpCreate}, func() error { return newfile.Name(temp, path) }); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path), o.Hook)
}

// writeEmpty writes a database without tables and makes it durable.
func writeEmpty(d *disk, o *Options) error {
	s := &superblock{version: plainVersion, generation: 1, tail: headSize + minExtent + trailerSize, trailer: headSize + minExtent}
	s.extents = s.extents.with(Extent{headSize, minExtent})
	_, _ = rand.Read(s.identity[:]) // it never fails
	var keys *seal.Keys
	if o.Seal != nil {
		s.version, s.slots = encryptedVersion, o.Seal.Slots
		keys = o.Seal.Key.Of(s.identity, o.Watch)
	}
	sums := newPageSums(s.identity, keys)
	if err := writeBlankPages(d, sums, s.extents[0], 0); err != nil {
		return err
	}
	first := firstPage(s.reservedBytes())
	sums.stamp(first, 0)
	if err := d.write(headSize, first); err != nil {
		return err
	}
	slot, rest := signSuper(s.encode(), keys), notePage(signNote((&note{sequence: 1, draft: o.Draft}).encode(), keys))
	if err := d.write(s.trailer, slot, rest); err != nil {
		return err
	}
	if err := d.write(0, slot, slot, rest); err != nil {
		return err
	}
	return d.sync(SyncNew)
}

// writeBlankPages fills an extent with pages of zeros that have their checksums. Their
// space is actually allocated: a full disk shows here and not in the middle of a
// checkpoint. A page of SQLite's that is all zeros, as a power cut may leave it, does
// not match its checksum, but one that was never written does.
func writeBlankPages(d *disk, sums pageSums, e Extent, off int64) error {
	const batch = 256 << 10
	buf := make([]byte, min(batch, e.Size))
	for done := int64(0); done < e.Size; {
		piece := buf[:min(int64(len(buf)), e.Size-done)]
		clear(piece)
		for at := 0; at < len(piece); at += PageSize {
			sums.stamp(piece[at:at+PageSize], off+done+int64(at))
		}
		if err := d.write(e.Offset+done, piece); err != nil {
			return err
		}
		done += int64(len(piece))
	}
	return nil
}

// syncDir makes the names in a directory durable.
func syncDir(dir string, hook Hook) error {
	return hook.run(Op{Kind: OpSyncDir}, func() error { return system.SyncDir(dir) })
}

func randomHex() string {
	var p [8]byte
	_, _ = rand.Read(p[:]) // it never fails
	return hex.EncodeToString(p[:])
}
