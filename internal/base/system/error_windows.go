package system

import (
	"errors"
	"syscall"

	"golang.org/x/sys/windows"
)

// equivalents returns the errors of Windows that mean the same as one of POSIX.
func equivalents(posix error) []error {
	switch posix {
	case syscall.ENOSPC:
		return []error{windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL}
	case syscall.EDQUOT:
		return []error{windows.ERROR_DISK_QUOTA_EXCEEDED}
	case syscall.EFBIG:
		return []error{windows.ERROR_FILE_TOO_LARGE}
	case syscall.EROFS:
		return []error{windows.ERROR_WRITE_PROTECT}
	case syscall.EIO:
		return []error{windows.ERROR_CRC, windows.ERROR_SECTOR_NOT_FOUND, windows.ERROR_READ_FAULT, windows.ERROR_IO_DEVICE}
	case syscall.EMFILE:
		return []error{windows.ERROR_TOO_MANY_OPEN_FILES, windows.WSAEMFILE}
	case syscall.ENAMETOOLONG:
		return []error{windows.ERROR_FILENAME_EXCED_RANGE}
	case syscall.EPIPE:
		return []error{windows.ERROR_BROKEN_PIPE, windows.ERROR_NO_DATA, windows.WSAESHUTDOWN}
	case syscall.ECONNRESET:
		return []error{windows.WSAECONNRESET, windows.ERROR_NETNAME_DELETED}
	case syscall.ECONNREFUSED:
		return []error{windows.WSAECONNREFUSED, windows.ERROR_CONNECTION_REFUSED}
	case syscall.ECONNABORTED:
		return []error{windows.WSAECONNABORTED, windows.ERROR_CONNECTION_ABORTED}
	case syscall.ETIMEDOUT:
		return []error{windows.WSAETIMEDOUT}
	case syscall.EHOSTUNREACH:
		return []error{windows.WSAEHOSTUNREACH, windows.ERROR_HOST_UNREACHABLE}
	case syscall.EHOSTDOWN:
		return []error{windows.WSAEHOSTDOWN}
	case syscall.ENETUNREACH:
		return []error{windows.WSAENETUNREACH, windows.ERROR_NETWORK_UNREACHABLE}
	case syscall.ENETDOWN:
		return []error{windows.WSAENETDOWN}
	case syscall.ENETRESET:
		return []error{windows.WSAENETRESET}
	}
	return nil
}

func hasNoFilter(err error) bool { return errors.Is(err, windows.ERROR_CANT_ACCESS_FILE) }
