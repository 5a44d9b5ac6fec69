package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/s3test"
)

func TestABackupCycleOnCeph(t *testing.T) {
	need.BeforeRelease(t)
	server := s3test.StartCeph(t)
	s := siteOn(t, server)
	kit.Must(t, os.Mkdir(filepath.Join(s.dir, "home"), 0o700))
	s.do("create", s.url)
	var last []byte
	for night := range uint64(3) {
		last = noise.Bytes(night, 3<<20)
		kit.Must(t, os.WriteFile(filepath.Join(s.dir, "home/photo"), last, 0o600))
		s.do("import", s.url, "home", "/home")
		s.do("forget", s.url, "--keep-last", "1")
		s.do("gc", s.url, "--keep", "0", "--keep-tombstones", "0")
	}
	s.do("fsck", s.url, "--read")
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	s.do("export", s.url, "/home", "restored")
	restored, err := os.ReadFile(filepath.Join(s.dir, "restored/photo"))
	if err != nil || !bytes.Equal(restored, last) {
		t.Errorf("the restored file differs: %v", err)
	}

	_, err = server.Client().PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{
		Bucket: new("backups"), VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
	})
	kit.Must(t, err)
	s.mustEnd(start(t, s.dir, "mkdir", s.url, "/more"), 1, "versioning")
}
