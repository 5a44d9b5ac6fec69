// Package damage has the error that every part of bucketdb returns for an object that is
// missing or is not what was written.
package damage

import (
	"errors"
	"fmt"
)

// Err is bucketdb.ErrDamaged.
var Err = errors.New("the database in the bucket is damaged")

// Errorf is fmt.Errorf for an error that wraps Err.
func Errorf(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{Err}, args...)...)
}
