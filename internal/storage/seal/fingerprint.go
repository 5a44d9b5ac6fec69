package seal

import (
	"crypto/sha256"
	"encoding/hex"
)

// Fingerprint returns 32 hexadecimal digits that identify a slot in all its copies, whatever
// number it has there.
func (s *Slot) Fingerprint() string {
	unnumbered := *s
	unnumbered.Number = 0
	sum := sha256.Sum256(unnumbered.Encode())
	return hex.EncodeToString(sum[:16])
}
