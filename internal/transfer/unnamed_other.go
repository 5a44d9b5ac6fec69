//go:build !linux

package transfer

import (
	"errors"
	"os"
	"time"
)

func createUnnamed(*os.File, os.FileMode) (*os.File, error) { return nil, errors.ErrUnsupported }

func nameUnnamed(_, _ *os.File, _ string, _ time.Time) error { return errors.ErrUnsupported }
