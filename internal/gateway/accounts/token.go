package accounts

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/grant"
)

// tokenPrefix lets people, and scanners for leaked secrets, recognize a token.
const tokenPrefix = "stardust_"

// NewSecret returns a new random token.
func NewSecret() string { return tokenPrefix + strings.ToLower(rand.Text()) }

// secretPattern matches the results of [NewSecret].
var secretPattern = regexp.MustCompile(`^` + tokenPrefix + `[a-z2-7]{26,}$`)

// HasTokenForm reports whether a text may be a result of [NewSecret], and so is too long to guess.
func HasTokenForm(text string) bool { return secretPattern.MatchString(text) }

// AddToken makes a token and returns its secret, which the file does not keep
// unless s3 is set: then the name is an S3 access key and the secret its key.
func (f *File) AddToken(t Token, s3 bool) (secret string, err error) {
	if err := checkName(t.Name); err != nil {
		return "", err
	}
	secret = NewSecret()
	t.SHA256, t.Root, t.Secret = secretDigest(secret), strings.Trim(t.Root, "/"), ""
	if s3 {
		t.Secret = secret
	}
	err = f.change(func(c *fileContent) error {
		if slices.ContainsFunc(c.Tokens, func(old Token) bool { return old.Name == t.Name }) {
			return fmt.Errorf("there is a token %q already; remove it first", t.Name)
		}
		c.Tokens = append(c.Tokens, t)
		slices.SortFunc(c.Tokens, func(a, b Token) int { return strings.Compare(a.Name, b.Name) })
		return nil
	})
	return secret, err
}

// RemoveToken removes a token and ends the links that it may have made; see [File.HasSignedLinks].
func (f *File) RemoveToken(name string) error {
	return f.change(func(c *fileContent) error {
		n := len(c.Tokens)
		c.Tokens = slices.DeleteFunc(c.Tokens, func(t Token) bool { return t.Name == name })
		if len(c.Tokens) == n {
			return fmt.Errorf("there is no token %q", name)
		}
		c.endOrphanedLinks()
		return nil
	})
}

// CheckToken returns the grant of the token with this secret, or nil if there is none.
func (f *File) CheckToken(secret string, now time.Time) *grant.Grant {
	want := secretDigest(secret) // the secret has 128 random bits, so a plain digest and comparison leak nothing
	for _, t := range f.inForce(now).Tokens {
		if t.SHA256 == want {
			return t.grant()
		}
	}
	return nil
}

// Key returns the secret key of an S3 access key and what it grants.
func (f *File) Key(access string, now time.Time) (secret string, g *grant.Grant, ok bool) {
	for _, t := range f.inForce(now).Tokens {
		if t.Name == access && t.Secret != "" {
			return t.Secret, t.grant(), true
		}
	}
	return "", nil, false
}

func (t *Token) grant() *grant.Grant {
	return &grant.Grant{Name: t.Name, Account: "/" + secretDigest(t.SHA256)[:16], Write: t.Write, Root: t.Root}
}

func secretDigest(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}

// Keys maps access keys to secret keys for the tokens that S3 clients sign with.
func (f *File) Keys() map[string]string { return f.KeysAt(time.Time{}) }

// KeysAt is [File.Keys] for a caller that has a clock.
func (f *File) KeysAt(now time.Time) map[string]string {
	keys := make(map[string]string)
	for _, t := range f.inForce(now).Tokens {
		if t.Secret != "" {
			keys[t.Name] = t.Secret
		}
	}
	return keys
}

// Allows reports whether an S3 access key may read or write a path of the tree
// now: its token is still there with the same secret, and the path is in its
// directory. Calls about several directories, such as a list of buckets, have
// the empty path, which every key may read; a bucket's path ends in a slash,
// and is "/" if the bucket is the whole tree.
func (f *File) Allows(access, secret, path string, write bool, now time.Time) bool {
	current, g, ok := f.Key(access, now)
	if !ok || current != secret || write && !g.Write {
		return false
	}
	root := strings.Trim(g.Root, "/")
	// Not the directory's own name: as the prefix of a list it would show others
	// that begin with it.
	return root == "" || path == "" && !write || strings.HasPrefix(strings.TrimPrefix(path, "/"), root+"/")
}
