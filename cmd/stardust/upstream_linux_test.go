package main

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func TestAFileSyncedOnAMountReachesAnotherReplica(t *testing.T) {
	need.Ask(t, need.FUSE)
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "m"), 0o755); err != nil {
		t.Fatal(err)
	}
	succeeds(t, dir, "create file://"+dir+"/bucket")
	p := start(t, dir, "mount", "one", "m", "--upstream", "file:bucket")
	p.expect(t, "mounted one on m")
	out, err := scriptOutput(t, dir, "echo written >m/f; sync m/f; stardust clone file:bucket two >/dev/null; stardust cat two f")
	if err != nil || out != "written\n" {
		t.Errorf("the clone has %q, %v", out, err)
	}
	if err := p.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if code, stderr := p.end(t); code != ui.ExitOK {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

func TestEachOpenOnAMountSeesOtherMachinesWrites(t *testing.T) {
	need.Ask(t, need.FUSE)
	for name, flags := range map[string][]string{"writable": nil, "read-only": {"--read-only"}} {
		t.Run(name, func(t *testing.T) {
			s := newService(t)
			s.do("mkdir", s.url, "d")
			s.do("clone", s.url, "db")
			kit.Must(t, os.Mkdir(filepath.Join(s.dir, "m"), 0o755))
			p := start(t, s.dir, append([]string{"mount", "db", "m", "--upstream", s.url}, flags...)...)
			p.expect(t, "mounted db on m")
			out, err := scriptOutput(t, s.dir, `url=`+s.url+`
				for text in new longer last; do echo $text | stardust -q put $url - /d/f >/dev/null; cat m/d/f; done
				stardust -q mkdir $url /d/e >/dev/null; ls m/d
				stardust -q rm $url /d/f >/dev/null; cat m/d/f 2>/dev/null || echo gone`)
			if err != nil || out != "new\nlonger\nlast\ne\nf\ngone\n" {
				t.Errorf("the mount has shown %q, %v", out, err)
			}
			s.signal(p, syscall.SIGINT)
			s.mustEnd(p, 0, "")
		})
	}
}
