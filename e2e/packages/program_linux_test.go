package packages

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/base/release"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

const archive = "stardust_v" + release.Version + "_linux_" + runtime.GOARCH

func TestTheArchiveStoresAFile(t *testing.T) {
	u := newUser(t)
	kit.Run(t, exec.Command("tar", "-C", u.dir, "-xf", u.built(archive+".tar.gz")))
	u.run(archive+"/stardust", "put", "db", "in", "/file")
	u.run(archive+"/stardust", "get", "db", "/file", "out")
	u.wantCopy("out")
}

func TestTheChecksumsHold(t *testing.T) {
	u := newUser(t)
	u.dir = u.dist
	u.run("sha256sum", "--check", "--strict", "SHA256SUMS")
}

// umoci verifies the image's digests, and turns it into the files and the process that a container's runtime gets.
func TestTheImageStoresAFileAsAnOrdinaryUser(t *testing.T) {
	u := newUser(t)
	umoci := need.Program(t, need.Umoci)
	need.AlsoAsRoot(t)
	if os.Geteuid() != 0 {
		t.Skip("only root can become the image's user")
	}
	u.run("tar", "--one-top-level=layout", "-xf", u.built(archive+".oci.tar"))
	u.run(umoci, "unpack", "--image", "layout:localhost/stardust:"+release.Version, "bundle")
	var config struct {
		Process struct {
			User      syscall.Credential
			Args, Env []string
			Cwd       string
		}
	}
	kit.Must(t, json.Unmarshal(u.read("bundle/config.json"), &config))
	process := config.Process
	if process.User.Uid == 0 || process.User.Gid == 0 {
		t.Errorf("the image runs as %+v", process.User)
	}
	for _, args := range [][]string{
		{"put", "db", "-", "/file"},
		{"push", "db", "file:///data/bucket"},
		{"get", "file:///data/bucket", "/file", "out"}, // this needs a cache in the user's home
	} {
		cmd := exec.CommandContext(t.Context(), process.Args[0], args...)
		cmd.Dir, cmd.Env, cmd.Stdin = process.Cwd, process.Env, bytes.NewReader(u.read("in"))
		cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: filepath.Join(u.dir, "bundle/rootfs"), Credential: &process.User}
		kit.Run(t, cmd)
	}
	u.wantCopy("bundle/rootfs/data/out")

	roots := u.read("bundle/rootfs/etc/ssl/certs/ca-certificates.crt") // where Go looks first
	if count := bytes.Count(roots, []byte("BEGIN CERTIFICATE")); count < 50 {
		t.Errorf("the image has %d root certificates", count)
	}
}
