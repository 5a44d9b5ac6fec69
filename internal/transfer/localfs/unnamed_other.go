//go:build !linux

package localfs

import (
	"errors"
	"os"
	"time"
)

func CreateUnnamed(*os.File, os.FileMode) (*os.File, error) { return nil, errors.ErrUnsupported }

func NameUnnamed(_, _ *os.File, _ string, _ time.Time) error { return errors.ErrUnsupported }
