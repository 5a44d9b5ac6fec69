//go:build !windows && (!unix || aix)

package system

import "os"

func lock(*os.File, bool) error { return errNoLocks }

func unlock(*os.File) error { return errNoLocks }
