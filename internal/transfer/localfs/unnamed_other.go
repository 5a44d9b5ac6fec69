//go:build !linux

package localfs

import (
	"errors"
	"os"
	"time"
)

// CreateUnnamed returns [errors.ErrUnsupported], since only Linux has files without a name.
func CreateUnnamed(*os.File, os.FileMode) (*os.File, error) { return nil, errors.ErrUnsupported }

// NameUnnamed returns [errors.ErrUnsupported], as [CreateUnnamed] does.
func NameUnnamed(_, _ *os.File, _ string, _ time.Time) error { return errors.ErrUnsupported }
