package attributes

import (
	"encoding/hex"
	"testing"
)

func lookupAda(name string, _ bool) int64 {
	if name == "ada" {
		return 1000
	}
	return -1
}

func TestEverySpellingOfAnAccessListGivesLinuxsValue(t *testing.T) {
	const want = "02000000" + "01000600ffffffff" + "02000400e8030000" + "04000000ffffffff" + "10000400ffffffff" + "20000000ffffffff"
	for _, text := range []string{
		"user::rw-\nuser:ada:r--\ngroup::---\nmask::r--\nother::---\n",
		"user::rw-,group::---,other::---,user:bob:r--:1000,mask::r--",
		"u::rw,u:1000:r\t#effective:r--\ng::-,m:r,o:-",
	} {
		if got, err := ParseACL(text, lookupAda); hex.EncodeToString(got) != want {
			t.Errorf("%q: %x, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "user:bob:r--", "user::rwz", "mask:ada:r--", "owner@:rw::allow", "user"} {
		if got, err := ParseACL(text, lookupAda); err == nil {
			t.Errorf("%q is read as %x", text, got)
		}
	}
}

func TestAModeWithoutItsAccessListGrantsNobodyMore(t *testing.T) {
	for _, c := range []struct {
		acl        string
		mode, want uint32
	}{
		{"u::rw,u:ada:rw,g::-,m::rw,o::-", 0o660, 0o600},
		{"u::rw,u:ada:rw,g::r,m::rw,o::r", 0o1664, 0o1644},
		{"u::rw,u:ada:-,g::r,m::r,o::r", 0o644, 0o600},
		{"u::rw,g::r,g:ada:-,m::r,o::r", 0o644, 0o640},
		{"u::rw,u:ada:rw,g::rw,m::r,o::rw", 0o646, 0o644},
	} {
		acl, err := ParseACL(c.acl, lookupAda)
		if got := ModeWithoutACL(c.mode, acl); got != c.want || err != nil {
			t.Errorf("%04o with %s: %04o, %v; want %04o", c.mode, c.acl, got, err, c.want)
		}
	}
	if got := ModeWithoutACL(0o664, []byte("unreadable")); got != 0o600 {
		t.Errorf("with an unreadable list: %04o", got)
	}
}

func FuzzParseACL(f *testing.F) {
	f.Add("user::rw-,user:ada:r--:7\ngroup::--- #c\nmask:r--,other::---", uint32(0o640))
	f.Fuzz(func(t *testing.T, text string, mode uint32) {
		acl, err := ParseACL(text, lookupAda)
		if err == nil && len(decodeACL(acl)) == 0 {
			t.Errorf("%q gives %x, which cannot be read", text, acl)
		}
		for _, acl := range [][]byte{acl, []byte(text)} {
			if got := ModeWithoutACL(mode, acl); got&^mode != 0 {
				t.Errorf("%04o with %x becomes %04o", mode, acl, got)
			}
		}
	})
}
