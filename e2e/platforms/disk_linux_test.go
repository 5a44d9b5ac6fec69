package platforms

import (
	"os"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// mountDisk mounts a small disk on the folder "disk". Wine shows that as Windows shows a junction.
func (w windows) mountDisk() {
	built(w.T)
	need.Ask(w.T, need.Mount)
	must(w.T, os.Mkdir(w.dir+"/disk", 0o700), syscall.Mount("none", w.dir+"/disk", "tmpfs", 0, "size=8m"))
	w.Cleanup(func() { must(w.T, syscall.Unmount(w.dir+"/disk", syscall.MNT_DETACH)) })
}

func TestWindowsReadsADatabaseOnAFullDisk(t *testing.T) {
	w := newWindows(t)
	w.mountDisk()
	w.run(0, `import disk\db in`)
	visit(t, "stored", command(t, w.dir, "visitor.exe", `disk\killed`, "logged")).kill()
	must(t, os.Remove(w.dir+"/disk/killed-shm"))
	if os.WriteFile(w.dir+"/disk/rest", make([]byte, 8<<20), 0o600) == nil {
		t.Fatal("the disk is not full")
	}
	w.run(0, `check disk\db`)
	w.run(0, `export disk\db out`)
	w.holds("out", "sub/kept=first", "sub/left=second")
	w.run(0, `ls disk\killed`, "logged")
}

func TestWindowsOpensADatabaseBelowAJunction(t *testing.T) {
	w := newWindows(t)
	w.mountDisk()
	must(t, os.Mkdir(w.dir+"/disk/sub", 0o700))
	w.run(0, `import disk\sub\db in`)
	w.run(0, `cat Z:@\disk\sub\db sub/kept`, "first")
}
