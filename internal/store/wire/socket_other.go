//go:build !linux && !darwin

package wire

import "net"

// Unbuffer does nothing: this system cannot limit what waits unsent in its kernel.
func Unbuffer(*net.Dialer) {}

// queuedBytes reports false: this system does not tell what waits in its kernel.
func queuedBytes(net.Conn) (bytes int, ok bool) { return 0, false }
