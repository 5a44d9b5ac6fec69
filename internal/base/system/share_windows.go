package system

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/windows"
)

func isShare(path string) bool {
	root, err := windows.UTF16PtrFromString(filepath.VolumeName(path) + `\`)
	return err == nil && windows.GetDriveType(root) == windows.DRIVE_REMOTE
}

func hasMandatoryLocks(string) bool { return false }

// dropCaches has nothing to add to the open.
func dropCaches(*os.File) {}
