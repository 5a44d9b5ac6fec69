package wire

import "golang.org/x/sys/unix"

func sendQueueLength(fd int) (int, error) { return unix.IoctlGetInt(fd, unix.SIOCOUTQ) }
