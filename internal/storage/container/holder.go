package container

import "os"

// Holder says which process has a file open for writing. It is informational and may be
// out of date; the lock is authoritative.
type Holder struct {
	PID  int64
	Host string
}

func thisProcess() Holder {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	return Holder{PID: int64(os.Getpid()), Host: host}
}
