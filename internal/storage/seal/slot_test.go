package seal

import (
	"bytes"
	"encoding/hex"
	"errors"
	"slices"
	"testing"

	"filippo.io/age"
)

// cheap makes guesses cheap, for tests.
func cheap() Cost { return Cost{Passes: 1, Memory: 64, Threads: 2} }

func passphrase(text string) *Credentials {
	return &Credentials{Passphrase: func() (string, error) { return text, nil }}
}

func identity(t testing.TB) *age.X25519Identity {
	t.Helper()
	i, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	return i
}

// newSlots returns a slot of each kind, encoded and decoded again.
func newSlots(t testing.TB, key Key, to *age.X25519Identity) []Slot {
	t.Helper()
	a, err := NewPassphraseSlot(key, "correct horse", "at home", cheap())
	b, failed := NewAgeSlot(key, to.Recipient().String())
	if err = errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	a.Number, b.Number = 1, 2
	list := []Slot{a, b}
	for i := range list {
		again, used, err := DecodeSlot(list[i].Encode())
		if err != nil || !used || again != list[i] {
			t.Fatalf("slot %d comes back as %+v, %v, %v", i, again, used, err)
		}
	}
	return list
}

// TestAnySlotOpensTheFile checks that each slot opens the file on its own and that
// nothing else does.
func TestAnySlotOpensTheFile(t *testing.T) {
	key, mine, other := NewKey(), identity(t), identity(t)
	slots := newSlots(t, key, mine)
	asked := &Credentials{Identities: []age.Identity{other, mine}, Passphrase: func() (string, error) {
		t.Error("a passphrase was asked for although an identity opens the file")
		return "", nil
	}}
	for name, c := range map[string]struct {
		with  *Credentials
		slots []Slot
		err   error
	}{
		"a passphrase":                 {passphrase("correct horse"), slots, nil},
		"an identity":                  {asked, slots, nil},
		"nothing":                      {nil, slots, ErrNoKey},
		"an empty list":                {new(Credentials), slots, ErrNoKey},
		"another passphrase":           {passphrase("battery staple"), slots, ErrWrongKey},
		"another identity":             {&Credentials{Identities: []age.Identity{other}}, slots, ErrWrongKey},
		"an identity, no slot for it":  {&Credentials{Identities: []age.Identity{mine}}, slots[:1], ErrWrongKey},
		"a passphrase, no slot for it": {passphrase("correct horse"), slots[1:], ErrNoKey},
	} {
		got, err := c.with.Open(c.slots)
		if !errors.Is(err, c.err) || (got == key) != (c.err == nil) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestLabelsAreForWhoHasTheKey checks that labels cannot be read from the slot without the key.
func TestLabelsAreForWhoHasTheKey(t *testing.T) {
	key, mine := NewKey(), identity(t)
	slots := newSlots(t, key, mine)
	recipient := mine.Recipient().String()
	if a, b := slots[0].Label(key), slots[1].Label(key); a != "at home" || b != recipient[:LongestLabel] {
		t.Errorf("labels %q and %q", a, b)
	}
	if got := slots[0].Label(NewKey()); got != "" {
		t.Errorf("with another key the label is %q", got)
	}
	if all := slices.Concat(slots[0].Encode(), slots[1].Encode()); bytes.Contains(all, []byte("at home")) || bytes.Contains(all, []byte(recipient[4:12])) {
		t.Error("a label can be read in the file")
	}
}

// TestSlotsAreReadForGood pins bytes that must open as long as the format version is unchanged.
func TestSlotsAreReadForGood(t *testing.T) {
	const secret = "AGE-SECRET-KEY-1GQ9778VQXMMJVE8SK7J6VT8UJ4HDQAJUVSFCWCM02D8GEWQ72PVQ2Y5J33"
	identities, err := ParseIdentities("# a comment\n" + secret + "\n")
	if err != nil {
		t.Fatal(err)
	}
	var slots []Slot
	for _, text := range golden() {
		raw, err := hex.DecodeString(text)
		if err != nil {
			t.Fatal(err)
		}
		s, used, err := DecodeSlot(raw)
		if err != nil || !used {
			t.Fatal(used, err)
		}
		slots = append(slots, s)
	}
	for _, c := range []*Credentials{passphrase("golden"), {Identities: identities}} {
		if key, err := c.Open(slots); err != nil || key != Key([]byte("0123456789abcdef0123456789ABCDEF")) {
			t.Errorf("%q, %v", key, err)
		}
	}
}

// golden returns a slot for the passphrase "golden" and one for an age identity.
func golden() []string {
	return []string{
		"01010000d1e6c30032644a499ed4bf110389a3b82d29344767636ef1f6cea7bb04b3355701000000400000000200000000000000000000000000000000000000" +
			"0000000075ce5e7ca48ae0b4cc284ba8c69a7a3e36eba5890729db88e1f885f4d443535fb72d549f5ff0a3d72bbfb5f7db175baa75e383745474caea9128f1d7" +
			"e0e9b510e4eb246eb27c24add61c3b391861cb2057524000811819acb9177cb200a01e0ce8804415324d0b0f803eb6d07963251186a0c0d8e18e5ca640187d0b" +
			"0a7ddf7bdb7d01a873278dbb",
		"020200000464349404a8ab94c5ce1935faeda2eb81ff632917a74d073298ae4768ad721518a3f686fb409277f5cbd7eca7734d832747ed0c151fa40e3d165eee" +
			"0fd1b98d95a94289d1820206c6666cea0684a96e017dd79be0c5320ec3b12afe31214622c6b02d80d05f52a8d019d8d8c4352ee76867e51782d3d23e613052f2" +
			"c825a22222117b0eda20d10cf5a63bbc98eb5ada17c0e3cb46238ff6db0ec79e77249c2f230af38afaa69932f9b99e588854a05d21b36a51dda349449ad7e6c9" +
			"74b11da444792c488b389cec",
	}
}

// TestAFileMayAskForSoMuch checks that an untrusted file cannot exhaust memory through
// its passphrase settings.
func TestAFileMayAskForSoMuch(t *testing.T) {
	for _, c := range []Cost{{}, {1, 64, 0}, {0, 64, 1}, {1, 1 << 30, 1}, {1 << 30, 64, 1}, {1, 64, 256}, {64, 1 << 20, 1}, {1, 8, 2}} {
		if _, err := NewPassphraseSlot(Key{}, "x", "", c); !errors.Is(err, ErrSlot) {
			t.Errorf("%+v: %v", c, err)
		}
	}
	if err := DefaultCost().check(); err != nil {
		t.Error(err)
	}
}

// FuzzSlot parses arbitrary bytes as a slot. A valid slot round-trips and stays within
// the cost limits.
func FuzzSlot(f *testing.F) {
	for _, s := range newSlots(f, NewKey(), identity(f)) {
		f.Add(s.Encode())
	}
	f.Add(make([]byte, SlotSize))
	f.Fuzz(func(t *testing.T, p []byte) {
		s, used, err := DecodeSlot(p)
		if err != nil && !errors.Is(err, ErrSlot) {
			t.Fatal(err)
		}
		if err != nil || !used {
			return
		}
		if !bytes.Equal(s.Encode(), p) || s.Kind == Passphrase && s.cost().check() != nil {
			t.Fatalf("%x became %+v", p, s)
		}
	})
}

// An error may end in a log, so it does not repeat a secret that was given as a recipient.
func TestErrorsDoNotRepeatSecrets(t *testing.T) {
	mine := identity(t)
	secret := mine.String()
	for _, text := range []string{secret, secret[len("AGE-"):], mine.Recipient().String() + "\n" + secret} {
		if _, err := NewAgeSlot(NewKey(), text); err == nil || bytes.Contains([]byte(err.Error()), []byte(secret[20:])) {
			t.Errorf("the error is %v", err)
		}
	}
}

func TestOnlyANewPassphraseMustLackWhiteSpaceAtItsEnds(t *testing.T) {
	key := NewKey()
	for text, isRefused := range map[string]bool{"two words": false, "words ": true, "\twords": true, "words\n": true, "words\u00a0": true, "\xff\n": false} {
		if _, err := NewPassphraseSlot(key, text, "", cheap()); (err != nil) != isRefused {
			t.Errorf("%q: %v", text, err)
		}
	}
	stored, err := NewPassphraseSlot(key, "words", "", cheap())
	if err != nil {
		t.Fatal(err)
	}
	stored.fill(key, (*Cache)(nil).key("words ", &stored), "")
	if opened, err := passphrase("words ").Open([]Slot{stored}); err != nil || opened != key {
		t.Errorf("a stored key with a space does not open: %v", err)
	}
}
