package system

import (
	"strings"

	"golang.org/x/sys/windows"
)

// FreeSpace returns how many bytes this user may still write in a directory, if the system says.
func FreeSpace(dir string) (bytes uint64, known bool) {
	name, err := windows.UTF16PtrFromString(strings.TrimSuffix(dir, `\`) + `\`) // a share's name needs the backslash
	if err != nil {
		return 0, false
	}
	var total, free uint64
	err = windows.GetDiskFreeSpaceEx(name, &bytes, &total, &free)
	return bytes, err == nil
}
