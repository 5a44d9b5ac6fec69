package api_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

func dustOf(t *testing.T, text string) *stardust.Document {
	t.Helper()
	document, err := stardust.Parse([]byte(text), stardust.DUST)
	if err != nil {
		t.Fatal(err)
	}
	return document
}

func driveAttributes(t *testing.T, c *pageClient) {
	t.Helper()
	written, err := c.Write(t.Context(), "described", strings.NewReader(""), nil)
	if err != nil {
		t.Fatal(err)
	}
	patch := dustOf(t, "owner ada")
	if all, err := c.Patch(t.Context(), "described", patch, written.Revision); err != nil || !strings.Contains(all.String(), "owner ada") {
		t.Errorf("patched: %v, %v", all, err)
	}
	if _, err := c.Patch(t.Context(), "described", patch, written.Revision); !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("a stale revision: %v", err)
	}
	if all, err := c.Attributes(t.Context(), "described", written.Revision); err != nil || strings.Contains(all.String(), "ada") {
		t.Errorf("before the patch: %v, %v", all, err)
	}
}

func TestAnAccountPatchesAndReadsOnlyWhatIsItsOwn(t *testing.T) {
	db := openDB(t)
	put := func(path string) stardust.Record {
		record, err := db.Tree().Put(path, strings.NewReader(path), &stardust.PutOptions{Parents: true})
		if err != nil {
			t.Fatal(err)
		}
		return record
	}
	secret, file := put("secret"), put("bucket/file")
	if _, err := db.Patch(file.Parent, dustOf(t, `{"object-store/cors" hidden "other/name" hidden}`), 0); err != nil {
		t.Fatal(err)
	}
	h := api.New(db, nil)
	whole := serve(t, h, &grant.Grant{Write: true}) + "/v1/attributes/bucket/"
	confined := serve(t, h, &grant.Grant{Write: true, Root: "bucket"}) + "/v1/attributes/"
	reader := serve(t, h, &grant.Grant{}) + "/v1/attributes/bucket/"
	link := serve(t, h, &grant.Grant{Root: "bucket", PresentOnly: true}) + "/v1/attributes/"

	for i, c := range []struct {
		path, members   string
		confined, whole int
	}{
		{"file", `owner ada`, 200, 200},
		{"", `owner ada`, 200, 200},
		{"file", `"stardust/http" {contentType "text/plain"} "stardust/metadata" {a b} "stardust/tags" {a b}`, 200, 200},
		{"", `"stardust/tags" {a b}`, 403, 200},
		{"file", `"my-program/state" 1`, 403, 200},
		{"file", fmt.Sprintf(`"stardust/object/digest" {#sha256 "%v"}`, secret.Digest), 403, 200},
		{"file", fmt.Sprintf(`"stardust/object/digest" {#sha256 "%064d"}`, 0), 403, 404}, // which tells nobody what is stored
		{"file", `"stardust/file" {type symlink}`, 403, 200},
		{"file", `"stardust/file" {link "1:2"}`, 403, 200},
		{"file", `"stardust/dav" {}`, 403, 403},
		{"file", `"object-store/etag" {etag x}`, 403, 403},
		{"", `"object-store/cors" null`, 403, 403},
		{"", `"object-store/lifecycle" "<x/>"`, 403, 403},
		{"", `"object-store/versioning" true`, 403, 403},
		{"", `"object-store/not-invented-yet" true`, 403, 403},
		{"file", `"stardust/object/parent" 0`, 400, 400},
		{"../secret", `owner ada`, 400, 400},
		{"file?expectedRevision=", `owner ada`, 400, 400},
		{"secret", `owner ada`, 404, 404},
	} {
		for base, want := range map[string]int{confined: c.confined, whole: c.whole, reader: 403, link: 403} {
			if strings.HasPrefix(c.path, "..") {
				want = 400
			}
			before, _ := db.Snapshot()
			patch := fmt.Sprintf("{mark %q %s}", fmt.Sprint(base, i), c.members)
			resp, body := do(t, http.MethodPatch, base+c.path, patch, "Content-Type", "application/dust")
			after, _ := db.Snapshot()
			if committed := after.Revision() != before.Revision(); resp.StatusCode != want || committed != (want == 200) {
				t.Errorf("%s%s %s: %d, want %d; committed: %v; %s", base, c.path, c.members, resp.StatusCode, want, committed, body)
			}
			if base == confined && strings.Contains(body, "hidden") {
				t.Errorf("a confined account is told %s", body)
			}
		}
	}

	for digest, want := range map[stardust.Digest]int{file.Digest: 412, secret.Digest: 200} { // the file has the second by now
		resp, body := do(t, http.MethodPatch, whole+"file", "a 1", "Content-Type", "application/dust", "If-Match", `"`+digest.String()+`"`)
		if resp.StatusCode != want {
			t.Errorf("If-Match: %d, want %d; %s", resp.StatusCode, want, body)
		}
	}

	if _, body := do(t, http.MethodGet, confined, ""); !strings.Contains(body, `"owner":"ada"`) || strings.Contains(body, "hidden") {
		t.Errorf("a confined account reads %s", body)
	}
	resp, body := do(t, http.MethodGet, reader, "")
	bucket, _ := db.Tree().Get(file.Parent)
	if strings.Count(body, "hidden") != 2 || resp.Header.Get("Stardust-Revision") != fmt.Sprint(bucket.Revision) {
		t.Errorf("a reader of the whole database reads %s %v", body, resp.Header)
	}
	if resp, body := do(t, http.MethodGet, link+"file", ""); resp.StatusCode != 403 {
		t.Errorf("a link reads %s", body)
	}
}

func TestWhatWasReadCanBeWrittenBackAndUndoesNoWrite(t *testing.T) {
	for _, root := range []string{"", "home"} {
		db := openDB(t)
		options := &stardust.PutOptions{Parents: true, File: &stardust.FileAttributes{HasMode: true, Mode: 0o600}}
		_, errWrite := db.Tree().WriteFile(root+"/f", []byte("old"), options)
		c, err := newClient(serve(t, api.New(db, nil), &grant.Grant{Write: true, Root: root}), nil)
		kit.Must(t, errWrite, err)
		var all attributes.Set
		read, err := c.Attributes(t.Context(), "f", 0)
		kit.Must(t, err, read.Decode(&all))
		all["owner"], all[attributes.NameFile] = []byte(`"ada"`), []byte(`{"mode":"0777"}`)
		amended, errParse := stardust.Parse(all.JSON(), stardust.JSON)
		_, errWrite = c.Write(t.Context(), "f", strings.NewReader("new"), nil)
		patched, errPatch := c.Patch(t.Context(), "f", amended, 0)
		content, err := db.Tree().ReadFile(root + "/f")
		kit.Must(t, errParse, errWrite, errPatch, err)
		kit.Must(t, patched.Decode(&all))
		hasNewMode := strings.Contains(string(all[attributes.NameFile]), "0777")
		if string(content) != "new" || !strings.Contains(patched.String(), "owner ada") || hasNewMode != (root == "") {
			t.Errorf("with the root %q: %s, %v", root, content, patched)
		}
	}
}
