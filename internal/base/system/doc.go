// Package system has, once each, what operating systems give in different ways: file locks,
// directory syncs, files without a name, the meaning of errors, and the names that a file can have.
//
// What a system cannot do fails with an error that wraps [errors.ErrUnsupported].
// docs/design/testing.md lists what the package assumes of Windows.
package system

import "runtime"

// Windows says that the program is built for Windows.
const Windows = runtime.GOOS == "windows"
