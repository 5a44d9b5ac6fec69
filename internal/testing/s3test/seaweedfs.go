package s3test

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

// identities is SeaweedFS's list of who may do what.
const identities = `{"identities": [{"name": "test", "credentials": [{"accessKey": "` + AccessKey + `", "secretKey": "` + SecretKey + `"}],
	"actions": ["Admin", "Read", "List", "Tagging", "Write"]}]}`

// StartSeaweedFS starts another S3 server, which keeps objects in volumes
// rather than files. It stops when the test ends. It skips the test where
// SeaweedFS is not installed, and fails it when the server cannot be started.
func StartSeaweedFS(t testing.TB) *Server {
	t.Helper()
	s := &Server{program: need.Program(t, need.SeaweedFS), Dir: t.TempDir()}
	config := filepath.Join(s.Dir, "s3.json")
	if err := os.WriteFile(config, []byte(identities), 0o600); err != nil {
		t.Fatal(err)
	}
	s.arguments = func(address string) ([]string, error) { return seaweedArguments(t, address, s.Dir, config) }
	s.startWritable(t)
	return s
}

// seaweedArguments has all of its servers in one process, each at a free port of
// 127.0.0.1.
func seaweedArguments(t testing.TB, address, dir, config string) ([]string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	args := []string{
		"server", "-dir=" + dir, "-ip=" + host, "-ip.bind=" + host, "-s3", "-s3.config=" + config, "-s3.port=" + port, "-s3.port.iceberg=0",
		"-master.volumeSizeLimitMB=64", "-volume.max=100", "-volume.minFreeSpace=1", "-master.telemetry=false", "-s3.iam=false",
	}
	for _, flag := range []string{
		"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc",
	} {
		_, port, err := net.SplitHostPort(peertest.Address(t))
		if err != nil {
			return nil, err
		}
		args = append(args, "-"+flag+"="+port)
	}
	return args, nil
}
