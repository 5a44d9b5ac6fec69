package accounts

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
	"time"
)

// revokedLink is a signed link that was revoked. It is remembered until it expires.
type revokedLink struct {
	ID      string    `json:"id"`
	Expires time.Time `json:"expires"`
}

// maxLinkLength bounds the length of a link's text.
const maxLinkLength = 16 << 10

// Sign returns the text of a link that is not stored. Such a link cannot be listed, shows its
// Root to its holder, and ends when any user or token is removed or restricted further, since
// its maker is unknown. [File.AddLink] has none of these drawbacks.
func (f *File) Sign(l *Link) (string, error) {
	key, err := f.linkKey()
	if err != nil {
		return "", err
	}
	text, err := json.Marshal(l)
	if err != nil {
		return "", err
	}
	encoded := base64.RawURLEncoding.EncodeToString(text)
	return encoded + "." + base64.RawURLEncoding.EncodeToString(signature(key, encoded)), nil
}

// linkKey returns the key that signs links, creating it on first use.
func (f *File) linkKey() ([]byte, error) {
	if key := f.current(time.Time{}).LinkKey; len(key) == sha256.Size {
		return key, nil
	}
	var key []byte
	err := f.change(func(c *fileContent) error {
		if len(c.LinkKey) != sha256.Size {
			c.LinkKey = make([]byte, sha256.Size)
			_, _ = rand.Read(c.LinkKey) // never fails
		}
		key = c.LinkKey
		return nil
	})
	return key, err
}

// HasSignedLinks reports whether links of [File.Sign] may be in use.
func (f *File) HasSignedLinks() bool { return f.current(time.Time{}).LinkKey != nil }

// parseSignedLink returns the link of a signed text, or nil if that is wrong or was revoked.
func (c *fileContent) parseSignedLink(text string) *Link {
	encoded, mac, ok := strings.Cut(text, ".")
	got, err := base64.RawURLEncoding.DecodeString(mac)
	if !ok || err != nil || len(text) > maxLinkLength || len(c.LinkKey) != sha256.Size || !hmac.Equal(got, signature(c.LinkKey, encoded)) {
		return nil
	}
	plain, err := base64.RawURLEncoding.DecodeString(encoded)
	l := new(Link)
	if err != nil || json.Unmarshal(plain, l) != nil {
		return nil
	}
	if id := signedLinkID(text); slices.ContainsFunc(c.Revoked, func(r revokedLink) bool { return r.ID == id }) {
		return nil
	}
	return l
}

// signedLinkID names a signed link by what is signed, since a signature has several spellings.
func signedLinkID(text string) string {
	encoded, _, _ := strings.Cut(text, ".")
	return secretDigest(encoded)
}

func signature(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	_, _ = mac.Write([]byte("stardust link 1\x00" + text)) // never fails
	return mac.Sum(nil)
}
