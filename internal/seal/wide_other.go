//go:build !amd64 || purego

package seal

import "crypto/aes"

// decryptWide leaves everything to the standard library.
func decryptWide(_ *[KeySize]byte, _ *[aes.BlockSize]byte, _, _ []byte) int { return 0 }
