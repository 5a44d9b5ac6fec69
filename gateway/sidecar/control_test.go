package sidecar

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/gateway/control"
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
	awaitDisk(t, s)
	stop := control.Serve(t.Context(), s.Mirror(), o.Dir, slog.New(slog.DiscardHandler))
	m, err := control.Dial(o.Dir)
	if err != nil {
		t.Fatal(err)
	}
	written, err := os.ReadFile(filepath.Join(o.Dir, "CONTROL"))
	if err != nil {
		t.Fatal(err)
	}
	elsewhere := t.TempDir()
	wrongToken := strings.Replace(string(written), `"token":"`, `"token":"x`, 1)
	if err := os.WriteFile(filepath.Join(elsewhere, "CONTROL"), []byte(wrongToken), 0o600); err != nil {
		t.Fatal(err)
	}
	stranger, err := control.Dial(elsewhere)
	if err != nil {
		t.Fatal(err)
	}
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
	if _, err := control.Dial(o.Dir); err == nil {
		t.Error("CONTROL is left")
	}
}

func TestARunningMirrorIsReachedUnderAnyNameOfItsEndpoint(t *testing.T) {
	o := mirroring(t, memory.New(nil), &mirror.KeepAll{WithoutWarming: true})
	o.Mirror.Identity = "s3://data?endpoint=http://127.0.0.1:9000"
	s, _, _ := serve(t, o)
	defer control.Serve(t.Context(), s.Mirror(), o.Dir, slog.New(slog.DiscardHandler))()
	for remote, same := range map[string]bool{
		"s3://data?endpoint=http://localhost:9000":       true,
		"s3://data/other?endpoint=http://127.0.0.1:9000": false,
	} {
		_, err := control.DialFor(o.Dir, remote)
		if (err == nil) != same {
			t.Errorf("%s: %v", remote, err)
		}
	}
}

func TestAComparisonGoesOnAfterADeniedObject(t *testing.T) {
	inScene(t, func(s *scene) {
		s.write("1 denied", 10)
		s.write("2 stale", 10)
		s.startKeepingAll()
		s.write("2 stale", 20)
		s.fail("denied", objectstore.ErrPermissionDenied)
		v, err := control.Maintain(s.mirror).Compare(s.Context(), true)
		if !errors.Is(err, objectstore.ErrPermissionDenied) || len(v.Damaged) != 1 {
			t.Errorf("%+v, %v", v, err)
		}
		s.read("2 stale")
	})
}
