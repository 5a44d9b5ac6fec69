package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"filippo.io/age"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/s3test"
)

// flakyNetwork stands between a machine and its bucket.
type flakyNetwork struct {
	next http.Handler
	down atomic.Bool
	// left is how many bytes of packs pass until it goes down. The number of requests varies between runs.
	left atomic.Int64
}

// pass counts bytes of a pack, and breaks the connection if the network is down.
func (n *flakyNetwork) pass(bytes int64) {
	left := n.left.Add(-bytes)
	if left <= 0 && left+bytes > 0 {
		n.down.Store(true)
	}
	if n.down.Load() {
		panic(http.ErrAbortHandler)
	}
}

func (n *flakyNetwork) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var uploaded int64
	if strings.Contains(r.URL.Path, "/packs/") {
		w, uploaded = packResponse{w, n}, max(0, r.ContentLength)
	}
	n.pass(uploaded)
	n.next.ServeHTTP(w, r)
}

type packResponse struct {
	http.ResponseWriter
	network *flakyNetwork
}

func (w packResponse) Write(p []byte) (int, error) {
	w.network.pass(int64(len(p)))
	return w.ResponseWriter.Write(p)
}

// during runs a job that loses the network after some bytes of packs. Once the job says that
// it waits, it calls meanwhile and brings the network back.
func (n *flakyNetwork) during(t *testing.T, bytes int64, job *exec.Cmd, meanwhile func()) error {
	t.Helper()
	n.left.Store(bytes)
	stderr, err := job.StderrPipe()
	if err := errors.Join(err, job.Start()); err != nil {
		t.Fatal(err)
	}
	waited := false
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		t.Log(lines.Text())
		if strings.Contains(lines.Text(), "waiting up to") {
			meanwhile()
			n.down.Store(false)
			waited = true
		}
	}
	if !waited {
		t.Fatalf("%v did not say that it waits, and ended with %v", job.Args, job.Wait())
	}
	return job.Wait()
}

func TestAMachineComesBackThroughAKillAndAnOutage(t *testing.T) {
	need.NoRace(t)
	need.Ask(t, need.Rsync, need.ACLTools)
	t.Parallel()
	server, dir := s3test.StartMinIO(t), need.FastDir(t)
	network := &flakyNetwork{next: kit.Forward(server.Endpoint)}
	front := httptest.NewServer(network)
	defer front.Close()
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	count := 20_000 // more than an export looks ahead
	if os.Getenv("STARDUST_LONG") != "" {
		count = 100_000
	}
	const midway = 16 << 20 // of the 22 MiB that do not compress
	image := slices.Concat(noise.Bytes(1, 20<<20), make([]byte, 24<<20), bytes.Repeat(noise.Bytes(2, 2<<20), 6))
	files := map[string]string{"identity": identity.String(), "machine/vm/disk.img": string(image)}
	for i := range count {
		files[fmt.Sprintf("machine/home/d%d/f%d", i/100, i)] = strings.Repeat(fmt.Sprintln(i), 1+i%50)
	}
	saveFiles(t, dir, files)
	shell(t, dir, `cd machine; truncate -s 40M vm/sparse; echo end >>vm/sparse; ln home/d0/f0 vm/hard; ln -s d0 home/link
		setfacl -m u:5555:rx,d:u:5555:r home/d0; chmod 1777 home/d1; chmod 2750 .; chown -hR 4321:4321 . 2>/dev/null || true`)
	url := "s3://" + server.Bucket(t, "backups") + "/laptop?path-style=true&endpoint=" + front.URL
	old := &laptop{t: t, name: "old", home: dir + "/old", identity: dir + "/identity"}
	old.run("create", url, "--encrypt")
	if err := network.during(t, midway, old.command("import", url, "machine", "--delete"), func() {}); err != nil {
		t.Fatal(err)
	}
	old.run("forget", url, "--keep-daily", "7", "--compact")

	fresh := &laptop{t: t, name: "new", home: dir + "/new", identity: old.identity}
	export := []string{"export", url, "restored", "--preserve", "all"}
	killed := fresh.command(export...)
	_ = network.during(t, midway, killed, func() { _ = killed.Process.Kill() })
	if err := network.during(t, 1, fresh.command(export...), func() {}); err != nil {
		t.Fatal(err)
	}
	differences := shell(t, dir, "rsync -naHAXci --delete machine/ restored/ | head")
	if differences != "" {
		t.Errorf("the restored machine differs:\n%s", differences)
	}

	out, err := fresh.command("export", strings.Replace(url, "backups", "mistyped", 1), "none").CombinedOutput()
	if err == nil || bytes.Contains(out, []byte("waiting")) {
		t.Errorf("a wrong bucket should fail at once: %v: %s", err, out)
	}
}
