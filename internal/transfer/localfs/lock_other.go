//go:build !unix || solaris || aix

package localfs

import "os"

// renamesOpen says that an open file can be renamed.
const renamesOpen = false

// lock takes no lock here.
func lock(*os.File) (held, taken bool) { return false, false }
