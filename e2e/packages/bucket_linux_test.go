package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/s3test"
)

// newBucket starts an S3 server, gives the user its keys, and returns a URL that has no database yet.
func (u *user) newBucket() string {
	server := s3test.Start(u.T, nil)
	u.env = append(u.env, "AWS_ACCESS_KEY_ID="+s3test.AccessKey, "AWS_SECRET_ACCESS_KEY="+s3test.SecretKey,
		"AWS_REGION="+s3test.Region, "AWS_ENDPOINT_URL="+server.Endpoint, "AWS_EC2_METADATA_DISABLED=true")
	return "s3://" + server.Bucket(u.T, "data") + "/lake"
}

// wantInBucket expects the release's command, with an empty cache, to read "in" from /file at a URL.
func (u *user) wantInBucket(url string) {
	u.Helper()
	kit.Run(u, exec.Command("tar", "-C", u.dir, "-xf", u.built(archive+".tar.gz")))
	get := u.command(archive+"/stardust", "get", url, "/file", "fetched")
	get.Env = append(get.Environ(), "HOME="+u.TempDir(), "XDG_CACHE_HOME=")
	kit.Run(u, get)
	u.wantCopy("fetched")
}

// The steps are those of docs/install.md. Unlike the other users, this one has Go.
func TestAGoModuleElsewhereOpensABucket(t *testing.T) {
	u := newUser(t)
	clone, err := filepath.Abs("../..")
	kit.Must(t, err)
	u.copy("testdata/store.go", ".")
	for _, args := range [][]string{
		{"mod", "init", "store"},
		{"mod", "edit", "-replace", "github.com/stardustdb/stardust=" + clone},
		{"mod", "tidy"},
		{"build"},
	} {
		cmd := u.command("go", args...)
		cmd.Env = os.Environ()
		kit.Run(t, cmd)
	}
	url := u.newBucket()
	u.run("./store", "in", url)
	u.wantInBucket(url)
}
