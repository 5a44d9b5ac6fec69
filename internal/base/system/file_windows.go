package system

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

// TimeStep is the finest difference between the times of two files.
const TimeStep = 100 * time.Nanosecond

// Now returns the time as precisely as a file can have it. time.Now stands still for milliseconds.
func Now() time.Time {
	var now windows.Filetime
	windows.GetSystemTimePreciseAsFileTime(&now)
	return time.Unix(0, now.Nanoseconds())
}

// FileID returns the numbers of a file's volume and of the file on it.
func FileID(path string) ([2]uint64, error) {
	f, err := Open(path)
	if err != nil {
		return [2]uint64{}, err
	}
	defer f.Close()
	var info windows.ByHandleFileInformation
	err = windows.GetFileInformationByHandle(windows.Handle(f.Fd()), &info)
	index := uint64(info.FileIndexHigh)<<32 | uint64(info.FileIndexLow)
	return [2]uint64{uint64(info.VolumeSerialNumber), index}, os.NewSyscallError("GetFileInformationByHandle", err)
}

func openFile(path string, flag int, perm fs.FileMode) (*os.File, error) {
	attributes := uint32(windows.FILE_ATTRIBUTE_NORMAL)
	if flag == os.O_RDONLY {
		attributes = windows.FILE_FLAG_BACKUP_SEMANTICS // it may be a directory
	}
	f, err := createFile(path, flag, perm, attributes)
	if !errors.Is(err, fs.ErrNotExist) {
		return f, err
	}
	displacing.RLock() // displace may have moved the file aside
	defer displacing.RUnlock()
	return createFile(path, flag, perm, attributes)
}

func createNameless(dir, prefix string) (*os.File, error) {
	const attributes = windows.FILE_FLAG_DELETE_ON_CLOSE | windows.FILE_ATTRIBUTE_HIDDEN
	return createFile(randomPath(dir, prefix), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600, attributes)
}

func createFile(path string, flag int, perm fs.FileMode, attributes uint32) (*os.File, error) {
	const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	access := uint32(windows.GENERIC_READ)
	if flag&(os.O_WRONLY|os.O_RDWR) != 0 {
		access |= windows.GENERIC_WRITE
	}
	name, err := windows.UTF16PtrFromString(path)
	var security *windows.SecurityAttributes
	if err == nil && flag&os.O_CREATE != 0 && perm&0o077 == 0 {
		security, err = private()
	}
	var handle windows.Handle
	if err == nil {
		handle, err = windows.CreateFile(name, access, share, security, disposition(flag), attributes, 0)
	}
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(handle), path), nil
}

func disposition(flag int) uint32 {
	has := func(bits int) bool { return flag&bits == bits }
	switch {
	case has(os.O_CREATE | os.O_EXCL):
		return windows.CREATE_NEW
	case has(os.O_CREATE | os.O_TRUNC):
		return windows.CREATE_ALWAYS
	case has(os.O_CREATE):
		return windows.OPEN_ALWAYS
	case has(os.O_TRUNC):
		return windows.TRUNCATE_EXISTING
	}
	return windows.OPEN_EXISTING
}

// private returns an access list that inherits nothing, and admits this user, the system and administrators.
func private() (*windows.SecurityAttributes, error) {
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return nil, err
	}
	list, err := windows.SecurityDescriptorFromString("D:P(A;;FA;;;" + user.User.Sid.String() + ")(A;;FA;;;SY)(A;;FA;;;BA)")
	return &windows.SecurityAttributes{Length: uint32(unsafe.Sizeof(windows.SecurityAttributes{})), SecurityDescriptor: list}, err
}

// storedName returns the last name of a path as its directory spells it.
func storedName(path string) (name string, found bool) {
	pattern, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return "", false
	}
	var entry windows.Win32finddata
	search, err := windows.FindFirstFile(pattern, &entry)
	if err != nil {
		return "", false
	}
	_ = windows.FindClose(search) // only read from
	return windows.UTF16ToString(entry.FileName[:]), true
}

func hasDirectoryAttribute(info fs.FileInfo) bool {
	data, ok := info.Sys().(*syscall.Win32FileAttributeData)
	return ok && data.FileAttributes&windows.FILE_ATTRIBUTE_DIRECTORY != 0
}
