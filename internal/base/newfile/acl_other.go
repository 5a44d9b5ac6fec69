//go:build unix && !linux

package newfile

import "os"

// takeACL leaves access lists alone here.
func takeACL(*os.File, *os.Root, string) error { return nil }
