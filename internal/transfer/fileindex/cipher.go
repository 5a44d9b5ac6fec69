package fileindex

import (
	"encoding/binary"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/seal"
)

// encrypt returns a new salt and a sealed block, which opens only at its offset. The table is
// sealed too, so nothing shows where one block ends and the next begins.
func encrypt(c *seal.Cipher, block []byte, offset int64) []byte {
	s := c.New()
	return s.Seal(slices.Clone(s.Salt()), block, 0, offsetBytes(offset))
}

func decrypt(c *seal.Cipher, sealed []byte, offset int64) ([]byte, error) {
	if len(sealed) < seal.Overhead {
		return nil, errDamaged
	}
	salt, rest := sealed[:seal.SaltSize], sealed[seal.SaltSize:]
	return c.At(salt).Open(rest[:0], rest, 0, offsetBytes(offset))
}

func offsetBytes(offset int64) []byte { return binary.LittleEndian.AppendUint64(nil, uint64(offset)) }
