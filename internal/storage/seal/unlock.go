package seal

import (
	"encoding/base64"
	"fmt"
	"strings"

	"filippo.io/age"
)

// Credentials are the secrets available for opening files.
type Credentials struct {
	// Key, if not nil, is the file's own, known from an open copy.
	Key *Key
	// Identities are age identities.
	Identities []age.Identity
	// Passphrase, if not nil, is called when a passphrase could open the file and no
	// identity does.
	Passphrase func() (string, error)
	// Another, if not nil, is called after each passphrase that fails, with their number,
	// until it returns "".
	Another func(failed int) (string, error)
	// Opened, if not nil, is told the number of the slot that gave the key.
	Opened func(number int)
	// Cache may be nil.
	Cache *Cache
}

// ParseIdentities reads age's identities, as in a file that age-keygen made: one per
// line, with comments.
func ParseIdentities(text string) ([]age.Identity, error) {
	list, err := age.ParseIdentities(strings.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("not an age identity file, as written by age-keygen: %w", err)
	}
	return list, nil
}

// Open returns the key of a file with the given slots. The error wraps ErrNoKey or
// ErrWrongKey, or is that of Passphrase or Another. A nil c has no credentials.
func (c *Credentials) Open(slots []Slot) (Key, error) {
	if c == nil {
		c = new(Credentials)
	}
	if c.Key != nil {
		return *c.Key, nil
	}
	passphrases := 0
	for i := range slots {
		if slots[i].Kind == Passphrase {
			passphrases++
			continue
		}
		for _, identity := range c.Identities {
			if key, ok := slots[i].openWith(identity); ok {
				c.tell(&slots[i])
				return key, nil
			}
		}
	}
	if passphrases == 0 || c.Passphrase == nil {
		if len(c.Identities) > 0 {
			return Key{}, fmt.Errorf("%w: %s", ErrWrongKey, opens(slots))
		}
		return Key{}, fmt.Errorf("%w: %s", ErrNoKey, opens(slots))
	}
	return c.openWithPassphrase(slots)
}

func (c *Credentials) openWithPassphrase(slots []Slot) (Key, error) {
	passphrase, err := c.Passphrase()
	for failed := 1; err == nil; failed++ {
		for i := range slots {
			if slots[i].Kind != Passphrase {
				continue
			}
			if key, ok := slots[i].open(c.Cache.key(passphrase, &slots[i])); ok {
				c.tell(&slots[i])
				return key, nil
			}
		}
		if passphrase = ""; c.Another != nil {
			passphrase, err = c.Another(failed)
		}
		if passphrase == "" && err == nil {
			err = fmt.Errorf("wrong passphrase: %w", ErrWrongKey)
		}
	}
	return Key{}, err
}

func (c *Credentials) tell(opened *Slot) {
	if c.Opened != nil {
		c.Opened(int(opened.Number))
	}
}

// opens describes the kinds of keys that open a file.
func opens(slots []Slot) string {
	var kinds [2]int
	for i := range slots {
		kinds[slots[i].Kind-Passphrase]++
	}
	switch {
	case kinds[1] == 0:
		return "a passphrase opens it"
	case kinds[0] == 0:
		return "an age identity opens it"
	}
	return "a passphrase or an age identity opens it"
}

// openWith tries an age identity.
func (s *Slot) openWith(identity age.Identity) (Key, bool) {
	secret, err := identity.Unwrap([]*age.Stanza{{
		Type: "X25519", Args: []string{base64.RawStdEncoding.EncodeToString(s.salt[:])}, Body: s.extra[:],
	}})
	if err != nil {
		return Key{}, false
	}
	return s.open(ageKey(secret))
}
