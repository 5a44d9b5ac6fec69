package dbstore_test

import (
	"crypto/md5"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func md5ETag(content string) string { return fmt.Sprintf(`"%x"`, md5.Sum([]byte(content))) }

// etag returns an object's ETag, which HEAD and both listings must agree on.
func etag(t *testing.T, c *awss3.Client, key string) string {
	t.Helper()
	head, err1 := c.HeadObject(t.Context(), &awss3.HeadObjectInput{Bucket: new("data"), Key: &key})
	list, err2 := c.ListObjectsV2(t.Context(), &awss3.ListObjectsV2Input{Bucket: new("data"), Prefix: &key})
	versions, err3 := c.ListObjectVersions(t.Context(), &awss3.ListObjectVersionsInput{Bucket: new("data"), Prefix: &key})
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	if *list.Contents[0].ETag != *head.ETag || *versions.Versions[0].ETag != *head.ETag {
		t.Errorf("%s: %s, listed as %s and %s", key, *head.ETag, *list.Contents[0].ETag, *versions.Versions[0].ETag)
	}
	return *head.ETag
}

func TestAPutHasItsMD5AndTagsChangeNoETag(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	c := serve(t, db, s3.Options{})
	want := map[string]string{}
	for key, content := range map[string]string{"other": "of another program", "void": ""} {
		other, err := db.Tree().Put("data/"+key, strings.NewReader(content), nil)
		if err != nil {
			t.Fatal(err)
		}
		want[key] = fmt.Sprintf(`"%x-%d"`, other.Digest[:16], other.Revision)
	}
	for key, content := range map[string]string{"empty": "", "small": "content", "streamed": strings.Repeat("x", 5<<20)} {
		if want[key] = md5ETag(content); *put(t, c, key, content).ETag != want[key] {
			t.Errorf("%s: the PUT is not answered with the MD5", key)
		}
	}
	for key, want := range want {
		before := etag(t, c, key)
		_, tagged := c.PutObjectTagging(t.Context(), &awss3.PutObjectTaggingInput{
			Bucket: new("data"), Key: &key, Tagging: &types.Tagging{TagSet: []types.Tag{{Key: new("k"), Value: new("v")}}},
		})
		between := etag(t, c, key)
		_, untagged := c.DeleteObjectTagging(t.Context(), &awss3.DeleteObjectTaggingInput{Bucket: new("data"), Key: &key})
		_, copied := c.CopyObject(t.Context(), &awss3.CopyObjectInput{Bucket: new("data"), Key: new("copy"), CopySource: new("data/" + key)})
		_, deleted := c.DeleteObject(t.Context(), &awss3.DeleteObjectInput{Bucket: new("data"), Key: &key, IfMatch: &want})
		if err := errors.Join(tagged, untagged, copied, deleted); err != nil || before != want || between != want || etag(t, c, "copy") != want {
			t.Errorf("%s: %s, tagged %s, want %s: %v", key, before, between, want, err)
		}
	}
}

func TestContentFromAnotherProgramHasNoOldMD5OrMetadata(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	tree, c := db.Tree(), serve(t, db, s3.Options{})
	for key, write := range map[string]func() (any, error){
		"put": func() (any, error) { return tree.Put("data/put", strings.NewReader("new"), nil) },
		"import": func() (any, error) {
			return tree.Import(t.Context(), fstest.MapFS{"data/import": {Data: []byte("new")}}, "/", nil)
		},
	} {
		old, stored := c.PutObject(t.Context(), &awss3.PutObjectInput{
			Bucket: new("data"), Key: &key, Body: strings.NewReader("old"),
			Metadata: map[string]string{"md5chksum": "of rclone", "s3cmd-attrs": "md5:of s3cmd", "any-time": "of another client"},
		})
		_, written := write()
		head, err := c.HeadObject(t.Context(), &awss3.HeadObjectInput{Bucket: new("data"), Key: &key})
		if err := errors.Join(stored, written, err); err != nil {
			t.Fatal(err)
		}
		if got := etag(t, c, key); !strings.Contains(got, "-") || len(head.Metadata) != 0 {
			t.Errorf("%s: %s, %v", key, got, head.Metadata)
		}
		if got := get(t, c, &awss3.GetObjectInput{Bucket: new("data"), Key: &key, VersionId: old.VersionId, IfMatch: new(md5ETag("old"))}); got != "old" {
			t.Errorf("%s: the old version is %q", key, got)
		}
	}
}

func TestRcloneSyncsByChecksumAFileThatKeptItsSize(t *testing.T) {
	rclone := need.Program(t, need.Rclone)
	p := newProgramFixture(t)
	p.more = []string{"RCLONE_CONFIG_R_TYPE=s3", "RCLONE_CONFIG_R_PROVIDER=Other", "RCLONE_CONFIG_R_ENV_AUTH=true", "RCLONE_CONFIG_R_ENDPOINT=" + p.url}
	source := t.TempDir()
	for _, content := range []string{"balance=100", "balance=999"} {
		if err := os.WriteFile(filepath.Join(source, "account"), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		p.run(rclone, "sync", "--checksum", source, "r:data")
		if got := get(t, client(p.url, "access"), &awss3.GetObjectInput{Bucket: new("data"), Key: new("account")}); got != content {
			t.Errorf("the bucket has %q, want %q", got, content)
		}
	}
}
