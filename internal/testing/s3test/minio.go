package s3test

import (
	"encoding/base64"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// KMSKey names the key with which a MinIO server encrypts.
const KMSKey = "test-key"

// StartMinIO starts a MinIO server with one drive, which stops when the test ends. It skips the
// test where MinIO is not installed, and fails it when the server cannot be started.
func StartMinIO(t testing.TB) *Server {
	t.Helper()
	s := &Server{program: need.Program(t, need.MinIO), Dir: need.FastDir(t)}
	s.environment = []string{
		"MINIO_ROOT_USER=" + AccessKey, "MINIO_ROOT_PASSWORD=" + SecretKey, "HOME=" + t.TempDir(),
		"MINIO_BROWSER=off", "MINIO_UPDATE=off", // no second port, and no request to its makers
		"MINIO_CI_CD=on", // which allows the system's disk, and reserves less memory
		"MINIO_KMS_SECRET_KEY=" + KMSKey + ":" + base64.StdEncoding.EncodeToString(make([]byte, 32)),
	}
	s.arguments = func(address string) ([]string, error) {
		return []string{"server", "--quiet", "--address", address, s.Dir}, nil
	}
	s.startWritable(t)
	return s
}
