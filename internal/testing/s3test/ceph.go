package s3test

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

// cephConfig makes a cluster of one monitor and one store in memory. The gateway has its default settings.
const cephConfig = `[global]
fsid = {id}
mon host = v2:{monitor}
public addr = 127.0.0.1
cluster addr = 127.0.0.1
auth cluster required = none
auth service required = none
auth client required = none
ms bind msgr1 = false
ms mon client mode = crc
osd pool default size = 1
osd pool default pg num = 1
osd pool default pgp num = 1
rgw rados pool pg num min = 1
osd crush chooseleaf type = 0
run dir = {dir}
crash dir = {dir}
admin socket =
log file = {dir}/$name.log
mon cluster log file = {dir}/cluster.log
mon data avail crit = 0
erasure code dir = {libraries}/ceph/erasure-code
plugin dir = {libraries}/ceph
osd class dir = {libraries}/rados-classes
mon data = {dir}/mon
osd data = {dir}/osd
rgw data = {dir}
osd objectstore = memstore
memstore device bytes = 2000000000
rgw thread pool size = 48
rgw frontends = beast ssl_endpoint={gateway} ssl_certificate={dir}/cert.pem ssl_private_key={dir}/key.pem
`

// StartCeph starts Ceph's S3 gateway, over HTTPS, which stops when the test ends. It sets AWS_CA_BUNDLE to its
// certificate. It skips the test where Ceph is not installed, and fails it when Ceph cannot be started.
func StartCeph(t *testing.T) *Server {
	t.Helper()
	const id = "5747a2d0-0000-4000-8000-000000000001"
	programs, dir := filepath.Dir(need.Program(t, need.Ceph)), t.TempDir()
	usr := filepath.Dir(programs)
	libraries, monitor := usr+"/lib/x86_64-linux-gnu", peertest.Address(t)
	s := &Server{address: peertest.Address(t)}
	s.Endpoint = "https://" + s.address

	issuer := httptest.NewTLSServer(nil) // for its certificate of 127.0.0.1
	issuer.Close()
	s.client = issuer.Client()
	key, err := x509.MarshalPKCS8PrivateKey(issuer.TLS.Certificates[0].PrivateKey)
	config := strings.NewReplacer("{id}", id, "{dir}", dir, "{libraries}", libraries, "{monitor}", monitor, "{gateway}", s.address).Replace(cephConfig)
	kit.Must(t, err, os.Mkdir(dir+"/osd", 0o700), os.WriteFile(dir+"/ceph.conf", []byte(config), 0o600),
		os.WriteFile(dir+"/key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600),
		os.WriteFile(dir+"/cert.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issuer.Certificate().Raw}), 0o600))
	t.Setenv("AWS_CA_BUNDLE", dir+"/cert.pem")

	command := func(ctx context.Context, line []string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, filepath.Join(programs, line[0]), line[1:]...)
		cmd.Dir = dir
		cmd.Env = []string{
			"PATH=/usr/bin:/bin", "CEPH_CONF=" + dir + "/ceph.conf", "PYTHONPATH=" + usr + "/lib/python3/dist-packages",
			fmt.Sprintf("LD_LIBRARY_PATH=%[1]s:%[1]s/ceph:%[2]s/lib:%[2]s/lib/ceph:%[2]s/../lib/x86_64-linux-gnu", libraries, usr),
		}
		return cmd
	}
	starting, cancel := context.WithTimeout(t.Context(), 10*time.Minute) // its tools wait for a daemon that has failed
	defer cancel()
	run := func(line ...string) {
		if out, err := command(starting, line).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	serve := func(line ...string) {
		cmd := command(context.Background(), line)
		kit.Must(t, cmd.Start())
		t.Cleanup(func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait() // it was killed: the error says so
		})
	}
	run("monmaptool", "--create", "--addv", "a", "[v2:"+monitor+"]", "--fsid", id, "map")
	run("ceph-mon", "--mkfs", "-i", "a", "--monmap", "map")
	serve("ceph-mon", "-f", "-i", "a", "--public-addr", "v2:"+monitor)
	run("ceph", "osd", "new", id)
	run("ceph-osd", "-i", "0", "--mkfs", "--osd-uuid", id)
	serve("ceph-osd", "-f", "-i", "0")
	run("radosgw-admin", "user", "create", "--uid", "test", "--display-name", "test", "--access-key", AccessKey, "--secret", SecretKey)
	serve("radosgw", "-f")
	kit.Must(t, kit.Poll(starting, func() bool { return kit.Listens(starting, s.address) }))
	return s
}
