package localfs

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/system"
)

// TargetBuffer refuses data too long for the target of a link.
type TargetBuffer struct{ Text []byte }

func (b *TargetBuffer) Write(p []byte) (int, error) {
	if len(b.Text)+len(p) > attributes.MaxTarget {
		return 0, fmt.Errorf("is a symbolic link whose target is longer than %d bytes", attributes.MaxTarget)
	}
	b.Text = append(b.Text, p...)
	return len(p), nil
}

// SaveLink creates a symbolic link, replacing any existing file or link. The content
// function writes its target.
func SaveLink(root *os.Root, name string, kept *attributes.File, content func(io.Writer) (int64, error)) error {
	var target TargetBuffer
	if _, err := content(&target); err != nil {
		return err
	}
	return new(Restorer).MakeLink(root, name, string(target.Text), kept)
}

// MakeLink makes a symbolic link under a temporary name and then renames it.
func (r *Restorer) MakeLink(root *os.Root, name, target string, kept *attributes.File) error {
	const tries = 8
	for try := 1; ; try++ {
		temporary := TemporaryName()
		err := root.Symlink(target, temporary)
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err != nil && system.Windows {
			return fmt.Errorf("is a symbolic link, which Windows makes only on NTFS, for administrators or in developer mode: %w", cmp.Or(errors.Unwrap(err), err))
		}
		if err != nil {
			return err
		}
		_, lost := r.chown(func(uid, gid int) error { return root.Lchown(temporary, uid, gid) }, kept.Owner)
		lost = errors.Join(lost, setLinkXattrs(root, temporary, kept.Xattrs))
		if !kept.MTime.IsZero() {
			err = SetLinkTime(root, temporary, kept.MTime)
		}
		if errors.Is(err, errors.ErrUnsupported) {
			lost, err = errors.Join(lost, err), nil
		}
		if err == nil {
			err = root.Rename(temporary, name)
		}
		if errors.Is(err, fs.ErrNotExist) && try < tries {
			continue // another export took the temporary link for a leftover
		}
		if err != nil {
			return errors.Join(err, root.Remove(temporary))
		}
		return LostAttributes(lost)
	}
}
