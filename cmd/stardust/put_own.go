package main

import (
	"bufio"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// errOwnFile says that a file is the database, which would grow without end if it
// stored itself.
var errOwnFile = errors.New("is the database; not stored")

func owns(s *open.Session, f *os.File) bool {
	info, err := f.Stat()
	return err == nil && s.DB.Owns(info)
}

// refuseOwn returns a reader of a stream that fails with errOwnFile if the stream begins
// like the database and outgrows the size that the file had at first: it is then reading
// back what is being stored.
func refuseOwn(s *open.Session, name string, stream io.Reader) io.Reader {
	r := bufio.NewReader(stream)
	var read, limit int64
	return readerFunc(func(p []byte) (n int, err error) {
		if read == 0 {
			if limit, err = streamLimit(s, r); err != nil {
				return 0, err
			}
		}
		n, err = r.Read(p)
		if read += int64(n); read > limit {
			return 0, ui.About(name, fmt.Errorf("%w (if it is only a copy, put it from a file instead of a pipe)", errOwnFile))
		}
		return n, err
	})
}

// streamLimit returns how many bytes a stream may have, judging by its beginning.
func streamLimit(s *open.Session, r *bufio.Reader) (int64, error) {
	head, err := r.Peek(container.IdentityEnd)
	if err != nil && err != io.EOF {
		return 0, err
	}
	identity := container.IdentityOf(head)
	if identity == nil {
		return math.MaxInt64, nil
	}
	info, err := s.DB.Info()
	if err != nil || info.Identity != hex.EncodeToString(identity) {
		return math.MaxInt64, err
	}
	file, err := os.Stat(info.Path)
	if err != nil {
		return 0, err
	}
	return file.Size(), nil
}
