package attributes_test

import (
	"testing"

	"github.com/stardustdb/stardust/internal/base/attributes"
)

// Attributes that a writer does not cover are kept: importing over a file from an
// archive leaves its owner alone.
func TestRenewKeepsWhatIsNotSpokenOf(t *testing.T) {
	for _, c := range []struct{ name, old, value, want string }{
		{"nothing else", `{"mode":"0644"}`, `{"mode":"0600"}`, `{"mode":"0600"}`},
		{"the same", `{"owner":{"uid":1,"gid":2},"mode":"0644"}`, `{"mode":"0644"}`, `{"owner":{"uid":1,"gid":2},"mode":"0644"}`},
		{"an owner", `{"mode":"0644","owner":{"uid":1,"gid":2}}`, `{"mode":"0600"}`, `{"mode":"0600","owner":{"uid":1,"gid":2}}`},
		{"a member of a later version", `{"mtime":"2026-01-01T00:00:00Z","color":"red"}`, `{"mode":"0600"}`, `{"color":"red","mode":"0600"}`},
		{"a link that became a file", `{"type":"symlink","xattrs":{"user.a":"YQ=="}}`, `{"mode":"0600"}`, `{"mode":"0600","xattrs":{"user.a":"YQ=="}}`},
		{"only a type that ended", `{"type":"symlink","mode":"0600"}`, `{"mode":"0600"}`, `{"mode":"0600"}`},
		{"a new owner", `{"owner":{"uid":1,"gid":2}}`, `{"owner":{"uid":3,"gid":4}}`, `{"owner":{"uid":3,"gid":4}}`},
		{"another form", `"text"`, `{"mode":"0600"}`, `{"mode":"0600"}`},
		{"null", `null`, `{"mode":"0600"}`, `{"mode":"0600"}`},
	} {
		if got := attributes.Renew([]byte(c.old), []byte(c.value), attributes.Basic, false); string(got) != c.want {
			t.Errorf("%s: %s", c.name, got)
		}
	}
}

// A writer that examined owners is authoritative for them: an owner it omits is dropped.
func TestRenewDropsWhatItsWriterSpeaksFor(t *testing.T) {
	const old = `{"owner":{"uid":1,"gid":2},"sparse":true,"link":"1:2"}`
	speaks := attributes.Basic | attributes.MemberOwner | attributes.MemberLink
	if got := attributes.Renew([]byte(old), []byte(`{"mode":"0600"}`), speaks, false); string(got) != `{"mode":"0600","sparse":true}` {
		t.Errorf("%s", got)
	}
}

func TestASetuidBitKeepsItsOwnerOnlyWhileNothingChanges(t *testing.T) {
	const old = `{"mode":"4755","owner":{"uid":0,"gid":0}}`
	for _, c := range []struct {
		value             string
		newContent, keeps bool
	}{
		{`{"mode":"4755"}`, false, true},
		{`{"mode":"4755"}`, true, false},
		{`{"mode":"6755"}`, false, false},
		{`{"mode":"0755"}`, true, true},
	} {
		f, err := attributes.Decode(attributes.Renew([]byte(old), []byte(c.value), attributes.Basic, c.newContent))
		if err != nil || (f.Owner != nil) != c.keeps {
			t.Errorf("%+v: the owner is %v, %v", c, f.Owner, err)
		}
	}
}

func TestNewContentInheritsNoCapabilities(t *testing.T) {
	const capable, both = `{"xattrs":{"security.capability":"AQ=="}}`, `{"xattrs":{"security.capability":"AQ==","user.a":"Ag=="}}`
	for _, c := range []struct {
		old, value, want string
		newContent       bool
	}{
		{both, `{}`, both, false},
		{both, `{}`, `{"xattrs":{"user.a":"Ag=="}}`, true},
		{capable, `{}`, `{}`, true},
		{capable, capable, capable, true},
	} {
		if got := attributes.Renew([]byte(c.old), []byte(c.value), attributes.Basic, c.newContent); string(got) != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestAFileIsNotChangedByWhatIsRecordedOfItForTheFirstTime(t *testing.T) {
	acl, err := attributes.ParseACL("u::rw,u:7:rw,g::-,m::rw,o::-", nil)
	if err != nil {
		t.Fatal(err)
	}
	bare := attributes.File{HasMode: true, Mode: 0o600}
	whole := attributes.File{HasMode: true, Mode: 0o660, Owner: &attributes.Owner{UID: 1}, Xattrs: map[string][]byte{attributes.XattrACL: acl}, Link: "1:2"}
	with := func(change func(*attributes.File)) attributes.File {
		f := whole
		change(&f)
		return f
	}
	for name, c := range map[string]struct {
		before, now attributes.File
		want        bool
	}{
		"more is recorded":  {bare, whole, false},
		"another inode":     {whole, with(func(f *attributes.File) { f.Link = "3:4" }), false},
		"another owner":     {whole, with(func(f *attributes.File) { f.Owner = &attributes.Owner{UID: 2} }), true},
		"another mode":      {bare, with(func(f *attributes.File) { f.Mode = 0o760 }), true},
		"a new access list": {with(func(f *attributes.File) { f.Xattrs = nil }), whole, true},
		"a new link":        {with(func(f *attributes.File) { f.Link = "" }), whole, true},
	} {
		before, _ := c.before.Encode()
		now, _ := c.now.Encode()
		if got := attributes.Changed(before, now); got != c.want {
			t.Errorf("%s: changed is %v", name, got)
		}
	}
}
