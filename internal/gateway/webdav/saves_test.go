package webdav_test

import (
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

// putLabeled writes a file with attributes, past the gateway.
func (w *world) putLabeled(t *testing.T, path, labels string) {
	t.Helper()
	document, err := stardust.Parse([]byte(labels), stardust.JSON)
	kit.Must(t, err)
	_, err = w.db.Tree().WriteFile(path, []byte("x"), &stardust.PutOptions{Attributes: document})
	kit.Must(t, err)
}

func (w *world) wantLabels(t *testing.T, path, want string) {
	t.Helper()
	var all attributes.Set
	document, err := w.db.Tree().Attributes(path)
	kit.Must(t, err)
	kit.Must(t, document.Decode(&all))
	got := string(all.Explicit().JSON())
	if got != want {
		t.Errorf("%s has %s, want %s", path, got, want)
	}
}

func TestATemporaryFileWithAttributesGetsThoseThatItLacks(t *testing.T) {
	w := run(t, nil, nil)
	w.putLabeled(t, "f", `{"checksum":"old","owner":"ada"}`)
	w.putLabeled(t, "f.tmp", `{"checksum":"new"}`)
	w.want(204, "MOVE", "/f.tmp", "", to("/f")...)
	w.wantLabels(t, "f", `{"checksum":"new","owner":"ada"}`)
}

func TestASavedFileIsNoTemporaryFile(t *testing.T) {
	w := run(t, nil, nil)
	w.putLabeled(t, "final", `{"approved":true}`)
	w.putLabeled(t, "draft", `{"author":"bob"}`)
	w.want(201, "MOVE", "/draft", "", to("/draft~")...)
	w.want(201, "PUT", "/draft", "saved")
	w.want(204, "MOVE", "/draft", "", to("/final")...)
	w.wantLabels(t, "final", `{"author":"bob"}`)
}
