package main

import (
	"errors"
	"io/fs"

	"github.com/stardustdb/stardust"
)

// hasCode reports whether an error is the database's, with a code.
func hasCode(err error, code string) bool {
	e, ok := errors.AsType[*stardust.Error](err)
	return ok && e.Code == code
}

// isMissing reports whether an error says that a node or file does not exist.
func isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }

var errIsDirectory = errors.New("is a directory, not a file")
