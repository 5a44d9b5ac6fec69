package accounts_test

import (
	"encoding/json"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/accounts"
)

func TestAnAccountHasSoManyLinksUntilTheyExpire(t *testing.T) {
	f, path := file(t)
	now := time.Now()
	link := accounts.Link{Maker: "ann", Made: now, Expires: now.Add(time.Hour)}
	text, err := json.Marshal(map[string]any{"users": []accounts.User{{Name: "ann"}}, "links": slices.Repeat([]accounts.Link{link}, accounts.MaxLinks)})
	if err := errors.Join(err, os.WriteFile(path, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := f.AddLink(&link); !errors.Is(err, accounts.ErrTooManyLinks) {
		t.Errorf("one too many: %v", err)
	}
	link.Made, link.Expires = link.Expires, now.Add(2*time.Hour)
	if _, err := f.AddLink(&link); err != nil || len(f.Links(now)) != 1 {
		t.Errorf("%d links, %v", len(f.Links(now)), err)
	}
}

func TestEndedLinksMakeRoomForNewOnes(t *testing.T) {
	f, path := file(t)
	now := time.Now()
	link := accounts.Link{ID: "old", Maker: "ann", Made: now, Expires: now.Add(time.Hour)}
	text, err := json.Marshal(map[string]any{"users": []accounts.User{{Name: "ann"}}, "links": slices.Repeat([]accounts.Link{link}, accounts.MaxLinks)})
	if err := errors.Join(err, os.WriteFile(path, text, 0o600), f.EndLinks("old")); err != nil {
		t.Fatal(err)
	}
	if _, err := f.AddLink(&link); err != nil || len(f.AllLinks(now)) != 1 {
		t.Errorf("%d links, %v", len(f.AllLinks(now)), err)
	}
}
