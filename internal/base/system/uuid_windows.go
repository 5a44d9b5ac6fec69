package system

import (
	"fmt"
	"os"

	"golang.org/x/sys/windows"
)

// FileSystemUUID returns the serial number of the volume that has a path, in lower-case hex digits. It returns "" if that is
// zero or unknown.
func FileSystemUUID(path string) string {
	file, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer file.Close()
	var info windows.ByHandleFileInformation
	if windows.GetFileInformationByHandle(windows.Handle(file.Fd()), &info) != nil || info.VolumeSerialNumber == 0 {
		return ""
	}
	return fmt.Sprintf("%08x", info.VolumeSerialNumber)
}
