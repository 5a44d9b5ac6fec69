package server_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/gateway/server"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func TestALinkThatCannotBeKeptIsRefusedWithTheCause(t *testing.T) {
	need.Ask(t, need.Ordinary)
	dir := t.TempDir()
	people, err := accounts.Open(filepath.Join(dir, "accounts"), true)
	if err != nil {
		t.Fatal(err)
	}
	w := run(t, true, server.Options{Accounts: people}, server.ServerOptions{})
	w.must(people.SetUser(accounts.User{Name: "ann"}, password))
	made := w.shareAs(`{"path":"public"}`, "user", "ann")
	w.must(os.Chmod(dir, 0o500))
	defer func() { w.must(os.Chmod(dir, 0o700)) }()
	for method, path := range map[string]string{"POST": "/v1/shares", "DELETE": "/v1/shares/" + made.ID} {
		_, text := w.want(403, method, path, `{"path":"public"}`, "user", "ann")
		if !strings.Contains(text, "may not write to its directory") || strings.Contains(text, dir) {
			t.Errorf("%s: %s", method, text)
		}
	}
}
