package files

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"syscall"

	"github.com/stardustdb/stardust"
)

// spoolMemory is how many bytes a spool keeps in memory, beside the memory budget.
const spoolMemory = 64 << 10

// spool holds bytes until they are uploaded: the first in memory, the rest in a file without a
// name. The file is encrypted with a key that only this value has, since the database may be.
type spool struct {
	dirs []string // the file is made in the first that takes it
	size int64

	head []byte
	disk *os.File
	key  cipher.Block
	tail io.Writer // encrypts to disk
}

func (s *spool) Write(p []byte) (int, error) {
	if s.disk == nil && len(s.head)+len(p) <= spoolMemory {
		s.head = append(s.head, p...)
		s.size += int64(len(p))
		return len(p), nil
	}
	if s.disk == nil {
		if err := s.createFile(); err != nil {
			return 0, spoolError(err)
		}
	}
	done := 0
	for done < len(p) {
		n, err := s.tail.Write(p[done:min(done+piece, len(p))]) // which copies what it is given
		done += n
		s.size += int64(n)
		if err != nil {
			return done, spoolError(err)
		}
	}
	return done, nil
}

func (s *spool) createFile() (err error) {
	secret := make([]byte, 32)
	_, _ = rand.Read(secret) // never fails
	if s.key, err = aes.NewCipher(secret); err != nil {
		return err
	}
	for _, dir := range s.dirs {
		if s.disk, err = os.CreateTemp(dir, ".stardust-spool-"); err == nil {
			s.tail = cipher.StreamWriter{S: s.keyStream(), W: s.disk}
			return os.Remove(s.disk.Name())
		}
	}
	return err
}

// keyStream starts at zero, which is safe because the key encrypts one file, once.
func (s *spool) keyStream() cipher.Stream {
	return cipher.NewCTR(s.key, make([]byte, aes.BlockSize))
}

// content returns a reader of all that was written.
func (s *spool) content() io.Reader {
	head := bytes.NewReader(s.head)
	if s.disk == nil {
		return head
	}
	encrypted := io.NewSectionReader(s.disk, 0, s.size-head.Size())
	return io.MultiReader(head, cipher.StreamReader{S: s.keyStream(), R: encrypted})
}

// close empties the spool.
func (s *spool) close() {
	if s.disk != nil {
		_ = s.disk.Close() // its content is not wanted
	}
	*s = spool{}
}

func spoolError(err error) error {
	failed := &stardust.Error{Status: stardust.StatusIO, Message: "cannot keep the file's bytes until it is committed", Err: err}
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		failed.Code = stardust.CodeNoSpace
	}
	return failed
}
