package sidecar

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func TestARunningMirrorIsMaintainedByThoseWhoHaveItsToken(t *testing.T) {
	o := mirroring(t, memory.New(nil), &mirror.KeepAll{WithoutWarming: true})
	s, client, _ := serve(t, o)
	if err := put(t, client, "k", []byte("bytes")); err != nil {
		t.Fatal(err)
	}
	stop := ServeControl(t.Context(), s.Mirror(), o.Dir, slog.New(slog.DiscardHandler))
	m, err := DialControl(o.Dir)
	if err != nil {
		t.Fatal(err)
	}
	stranger := controlClient{control{Address: m.(controlClient).Address, Token: "wrong"}}
	if _, err := stranger.Evict(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "401") {
		t.Errorf("with a wrong token: %v", err)
	}
	copies, _ := filepath.Glob(filepath.Join(o.Dir, "*.obj"))
	if err := os.WriteFile(copies[0], []byte("BYTES"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, damaged := range []int{1, 0} {
		if v, err := m.Verify(t.Context(), true); err != nil || len(v.Damaged) != damaged || v.Whole != int64(1-damaged) {
			t.Errorf("%+v, %v", v, err)
		}
	}
	if n, err := m.Evict(t.Context(), []objectstore.Path{"k", "other"}); n != 0 || err == nil || !s.Mirror().Handle().Contains("k") {
		t.Errorf("evicting what is not local: %d, %v", n, err)
	}
	stop()
	if _, err := DialControl(o.Dir); err == nil {
		t.Error("CONTROL is left")
	}
}
