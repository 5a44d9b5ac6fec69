// Package signedlink makes the share links of earlier releases, which a server still accepts. Such a link is not stored. It
// carries its own content, signed with a key in the accounts file.
package signedlink

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"os"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
)

func key() []byte { return []byte("a key that signs links in tests.") }

// WriteAccounts creates an accounts file that has only the key for [Sign].
func WriteAccounts(t testing.TB, path string) {
	t.Helper()
	text, err := json.Marshal(map[string][]byte{"linkKey": key()})
	kit.Must(t, err, os.WriteFile(path, text, 0o600))
}

// Sign returns the text of a link, which is an accounts.Link.
func Sign(t testing.TB, link any) string {
	t.Helper()
	text, err := json.Marshal(link)
	kit.Must(t, err)
	encoded := base64.RawURLEncoding.EncodeToString(text)
	mac := hmac.New(sha256.New, key())
	_, _ = mac.Write([]byte("stardust link 1\x00" + encoded)) // never fails
	return encoded + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}
