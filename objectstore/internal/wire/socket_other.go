//go:build !linux && !darwin

package wire

import "net"

// Unbuffer does nothing: this system cannot limit what waits unsent in its kernel.
func Unbuffer(*net.Dialer) {}
