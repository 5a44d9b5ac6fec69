package bucketformat

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
)

// Identity uniquely identifies a database.
type Identity [16]byte

// String returns the identity in hexadecimal digits.
func (i Identity) String() string { return hex.EncodeToString(i[:]) }

// planesSuffix ends the identity of a database that may have byte planes. Every object and every replica has the identity, so a
// repair cannot lose track of the format.
const planesSuffix = "planes"

// NewIdentity returns the identity for a new database.
func NewIdentity() (i Identity) {
	_, _ = rand.Read(i[:]) // crypto/rand.Read never fails
	copy(i[len(i)-len(planesSuffix):], planesSuffix)
	return i
}

// HasPlanes reports whether the database is of format 4, whose chunks may have the codec Planes. Releases up to 0.13 cannot
// read it. A database never changes to that format.
func (i Identity) HasPlanes() bool { return bytes.HasSuffix(i[:], []byte(planesSuffix)) }

// The format versions that a genesis object can state. In an encrypted database, the genesis object itself is not
// encrypted. Format 3 shows only in the log.
const (
	formatPlain     = 1
	formatEncrypted = 2
	formatPlanes    = 4 // encrypted or not
)

// KeyName identifies the key of an encrypted database.
type KeyName [16]byte

// String returns the name in hexadecimal digits.
func (k KeyName) String() string { return hex.EncodeToString(k[:]) }

// Genesis is the first object of a database in a bucket. It makes a prefix a database, and holds its identity.
type Genesis struct {
	Identity Identity
	// Key identifies the key of an encrypted database. It is zero if the database is not encrypted.
	Key KeyName
}

// Encrypted reports whether the database is encrypted.
func (g Genesis) Encrypted() bool { return g.Key != KeyName{} }

type genesisJSON struct {
	Format   int    `json:"format"`
	Identity string `json:"identity"`
	Key      string `json:"key,omitempty"`
}

// Encode returns the object's bytes: one line of JSON.
func (g Genesis) Encode() []byte {
	all := genesisJSON{Format: formatPlain, Identity: g.Identity.String()}
	if g.Encrypted() {
		all.Format, all.Key = formatEncrypted, g.Key.String()
	}
	if g.Identity.HasPlanes() {
		all.Format = formatPlanes
	}
	b, _ := json.Marshal(all) // strings and numbers cannot fail to marshal
	return append(b, '\n')
}

// DecodeGenesis decodes a Genesis. Unknown members, like an unknown format, indicate a
// newer version.
func DecodeGenesis(b []byte) (g Genesis, err error) {
	var known struct {
		Format int `json:"format"`
	}
	if err := json.Unmarshal(b, &known); err != nil || known.Format < 1 {
		return g, corruptErrorf("not a JSON object with a format")
	}
	if known.Format > formatEncrypted && known.Format != formatPlanes {
		return g, ErrNewer
	}
	var all genesisJSON
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(&all); err != nil {
		return g, corruptErrorf("%v", err)
	}
	if !decodeHex(g.Identity[:], all.Identity) {
		return Genesis{}, corruptErrorf("identity %.40q is not 32 hexadecimal digits", all.Identity)
	}
	if all.Key != "" && !decodeHex(g.Key[:], all.Key) {
		return Genesis{}, corruptErrorf("key %.40q is not 32 hexadecimal digits", all.Key)
	}
	if !bytes.Equal(g.Encode(), b) {
		return Genesis{}, corruptErrorf("not as it was written")
	}
	return g, nil
}

// decodeHex decodes hexadecimal text into to, and reports whether it had exactly len(to) bytes.
func decodeHex(to []byte, text string) bool {
	b, err := hex.DecodeString(text)
	return err == nil && len(b) == len(to) && copy(to, b) == len(to)
}
