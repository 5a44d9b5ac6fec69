package bucketformat

import (
	"bytes"

	"github.com/stardustdb/stardust/internal/storage/seal"
)

const keyMagic = "SDk\x01"

// EncodeKey returns the bytes of the object that stores a key slot of an encrypted database.
func EncodeKey(s *seal.Slot) []byte { return append([]byte(keyMagic), s.Encode()...) }

// DecodeKey decodes a key slot that EncodeKey has encoded.
func DecodeKey(b []byte) (seal.Slot, error) {
	rest, found := bytes.CutPrefix(b, []byte(keyMagic[:3]))
	switch {
	case !found || len(rest) == 0:
		return seal.Slot{}, corruptErrorf("it has no key header")
	case rest[0] != keyMagic[3]:
		return seal.Slot{}, ErrNewer
	}
	slot, used, err := seal.DecodeSlot(rest[1:])
	if err != nil || !used {
		return seal.Slot{}, corruptErrorf("it contains no key: %v", err)
	}
	return slot, nil
}
