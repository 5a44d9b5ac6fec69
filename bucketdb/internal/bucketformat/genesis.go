package bucketformat

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
)

// Identity uniquely identifies a database.
type Identity [16]byte

// String returns the identity in hexadecimal digits.
func (i Identity) String() string { return hex.EncodeToString(i[:]) }

// The versions of the format. All other objects of an encrypted database are encrypted.
const (
	plain     = 1
	encrypted = 2
)

// KeyName identifies the key of an encrypted database.
type KeyName [16]byte

// String returns the name in hexadecimal digits.
func (k KeyName) String() string { return hex.EncodeToString(k[:]) }

// Genesis is the object that makes a prefix a database.
type Genesis struct {
	Identity Identity
	// Key names the key of an encrypted database; zero means that it is plain.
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
	all := genesisJSON{Format: plain, Identity: g.Identity.String()}
	if g.Encrypted() {
		all.Format, all.Key = encrypted, g.Key.String()
	}
	b, _ := json.Marshal(all) // plain values
	return append(b, '\n')
}

// DecodeGenesis decodes a Genesis. Unknown members, like an unknown format, indicate a
// newer version.
func DecodeGenesis(b []byte) (g Genesis, err error) {
	var known struct {
		Format int `json:"format"`
	}
	if err := json.Unmarshal(b, &known); err != nil || known.Format < 1 {
		return g, corrupt("not a JSON object with a format")
	}
	if known.Format > encrypted {
		return g, ErrNewer
	}
	var all genesisJSON
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(&all); err != nil {
		return g, corrupt("%v", err)
	}
	if !decodeName(g.Identity[:], all.Identity) {
		return Genesis{}, corrupt("identity %.40q is not 32 hexadecimal digits", all.Identity)
	}
	if all.Key != "" && !decodeName(g.Key[:], all.Key) {
		return Genesis{}, corrupt("key %.40q is not 32 hexadecimal digits", all.Key)
	}
	if !bytes.Equal(g.Encode(), b) {
		return Genesis{}, corrupt("not as it was written")
	}
	return g, nil
}

func decodeName(to []byte, text string) bool {
	b, err := hex.DecodeString(text)
	return err == nil && len(b) == len(to) && copy(to, b) == len(to)
}
