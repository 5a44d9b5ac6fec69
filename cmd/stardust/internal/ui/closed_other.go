//go:build !unix

package ui

import "os"

// wasClosed reports false: here, reading a closed stream fails by itself.
func wasClosed(*os.File) bool { return false }
