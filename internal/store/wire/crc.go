package wire

import (
	"encoding/base64"

	"github.com/stardustdb/stardust/internal/base/crc"
	"github.com/stardustdb/stardust/objectstore"
)

// CRC returns the checksum that an answer gives in Base64. It is nil for an empty text, and for a
// checksum of the parts' checksums, which ends in their number.
func CRC(kind crc.Kind, text string) *objectstore.CRC {
	sum, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(sum) == 0 {
		return nil
	}
	return &objectstore.CRC{Algorithm: string(kind), Sum: crc.Number(sum)}
}
