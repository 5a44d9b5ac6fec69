package platforms

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// share returns a directory with a server's disk, "nas", and two sshfs mounts of it, "a" and "b".
func share(t *testing.T) string {
	built(t)
	sshfs, dir := need.Program(t, need.SSHFS), t.TempDir()
	ssh := filepath.Join(dir, "ssh") // stands for ssh, so that no network is needed
	must(t, os.Mkdir(dir+"/nas", 0o700), os.WriteFile(ssh, []byte("exec /usr/lib/openssh/sftp-server\n"), 0o600))
	for _, mount := range []string{dir + "/a", dir + "/b"} {
		must(t, os.Mkdir(mount, 0o700), exec.Command(sshfs, "-o", "ssh_command=sh "+ssh, "localhost:"+dir+"/nas", mount).Run())
		t.Cleanup(func() { must(t, exec.Command("fusermount3", "-uz", mount).Run()) })
	}
	return dir
}

func TestWritersOnAShareTakeTurns(t *testing.T) {
	dir := share(t)
	var names []string
	for i, holder := range []string{"a", "b", "nas", "a", "b"} {
		names = append([]string{fmt.Sprint(i)}, names...)
		v := visit(t, "stored", command(t, dir, "visitor", append([]string{holder + "/db"}, names...)...))
		for _, other := range []string{"a", "b", "nas"} {
			visit(t, "in use", command(t, dir, "visitor", other+"/db", "refused")).kill()
		}
		must(t, v.close())
	}
	if _, err := os.Stat(dir + "/nas/db-stardust-claim"); err == nil {
		t.Error("the claim stays")
	}
}

func TestOneMachineGoesOnAfterAKill(t *testing.T) {
	dir := share(t)
	visit(t, "stored", command(t, dir, "visitor", "a/encrypted", "1")).kill()
	visit(t, "stored", command(t, dir, "visitor", "a/encrypted", "2", "1")).kill()
	must(t, visit(t, "stored", command(t, dir, "visitor", "b/encrypted", "3", "2", "1")).close())
}

func TestADeadMachinesClaimCanBeLifted(t *testing.T) {
	need.Ask(t, need.Mount)
	dir := share(t)
	elsewhere := command(t, dir, "visitor", "a/db", "1")
	elsewhere.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS} // its locks cannot be looked at
	visit(t, "stored", elsewhere).kill()
	visit(t, "b/db-stardust-claim", command(t, dir, "visitor", "b/db", "2")).kill()
	must(t, os.Remove(dir+"/b/db-stardust-claim"))
	must(t, visit(t, "stored", command(t, dir, "visitor", "b/db", "2", "1")).close())
}

func TestAContainerTakesOverFromOneOfItsName(t *testing.T) {
	need.Ask(t, need.Mount)
	dir := share(t)
	container := func(name string, args ...string) *exec.Cmd {
		cmd := command(t, dir, "visitor", args...)
		cmd.Env = append(os.Environ(), "STARDUST_MACHINE="+name)
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS}
		return cmd
	}
	first := visit(t, "stored", container("files", "a/encrypted", "1"))
	// A namespace's number is used again once it is free, and would then pass for the same container.
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/mnt", first.cmd.Process.Pid))
	must(t, err)
	defer namespace.Close()
	first.kill()
	visit(t, "STARDUST_MACHINE", container("", "b/encrypted", "2")).kill()
	visit(t, "STARDUST_MACHINE", container("photos", "b/encrypted", "2")).kill()
	must(t, visit(t, "stored", container("files", "b/encrypted", "2", "1")).close())
}
