package accounts

import (
	"crypto/hmac"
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

// HasSignedLinks reports whether signed links may be in use, which earlier releases have made. Such a link is not stored. So it
// cannot be listed, and ends when any user or token is removed or restricted further, since its maker is unknown.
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
