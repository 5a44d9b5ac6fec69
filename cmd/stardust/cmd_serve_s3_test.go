package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/client"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/serve"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func connectS3(c *http.Client, access, secret string) *awss3.Client {
	return awss3.New(awss3.Options{
		BaseEndpoint: aws.String("http://localhost"), Region: "us-east-1", UsePathStyle: true, HTTPClient: c,
		Credentials: credentials.NewStaticCredentialsProvider(access, secret, ""),
	})
}

// addToken adds a token to an accounts file and returns its secret.
func addToken(t *testing.T, people string, args ...string) string {
	t.Helper()
	e := cli.NewEnv()
	var out, said bytes.Buffer
	e.Out.Reset(&out)
	e.Err = &said
	if code := run(t.Context(), e, append([]string{"token", "add", people}, args...)); code != ui.ExitOK {
		t.Fatalf("token: %s", said.String())
	}
	return strings.TrimSpace(out.String())
}

func TestAFilePutByS3IsThereForAll(t *testing.T) {
	dir := t.TempDir()
	people := filepath.Join(dir, "accounts")
	secret := func(args ...string) string { return addToken(t, people, args...) }
	whole, bounded, plain := secret("whole", "--s3"), secret("bounded", "--s3", "--read-only", "--root", "/bucket/a"), secret("plain")
	c := serveSocket(t, filepath.Join(dir, "db"), "--users", people)
	put := func(client *awss3.Client, key string) error {
		_, err := client.PutObject(t.Context(), &awss3.PutObjectInput{Bucket: aws.String("bucket"), Key: aws.String(key), Body: strings.NewReader("content")})
		return err
	}
	look := func(client *awss3.Client, key string) error {
		_, err := client.HeadObject(t.Context(), &awss3.HeadObjectInput{Bucket: aws.String("bucket"), Key: aws.String(key)})
		return err
	}
	all := connectS3(c, "whole", whole)
	if _, err := all.CreateBucket(t.Context(), &awss3.CreateBucketInput{Bucket: aws.String("bucket")}); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"a/f", "b/f"} {
		if err := put(all, key); err != nil {
			t.Fatal(err)
		}
	}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/v1/files/bucket/a/f", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+plain)
	resp, err := c.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	if err != nil || string(text) != "content" {
		t.Errorf("by path: %s %s, %v", resp.Status, text, err)
	}
	some := connectS3(c, "bounded", bounded)
	if err := look(some, "a/f"); err != nil {
		t.Errorf("a bounded key: %v", err)
	}
	if err := look(some, "b/f"); err == nil {
		t.Error("a bounded key reads elsewhere")
	}
	if err := put(some, "a/g"); err == nil {
		t.Error("a read-only key writes")
	}
	if err := look(connectS3(c, "plain", plain), "a/f"); err == nil {
		t.Error("a token that is none of S3 signs")
	}
}

func TestSeveralDatabasesAreABucketEach(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	people := filepath.Join(dir, "accounts")
	secrets := map[string]string{"whole": addToken(t, people, "whole", "--s3")}
	for _, root := range []string{"public", "photos"} {
		secrets[root] = addToken(t, people, root, "--s3", "--root", "/"+root)
	}
	c := serveSocket(t, filepath.Join(dir, "No_Bucket.db"), filepath.Join(dir, "photos.db"), filepath.Join(dir, "notes.db"), "--users", people)
	as := func(name string) *awss3.Client { return connectS3(c, name, secrets[name]) }
	photos, notes := aws.String("photos"), aws.String("notes")
	put := func(name, key string) error {
		_, err := as(name).PutObject(ctx, &awss3.PutObjectInput{Bucket: photos, Key: &key, Body: strings.NewReader(key)})
		return err
	}
	copyToNotes := func(name, key string) error {
		_, err := as(name).CopyObject(ctx, &awss3.CopyObjectInput{Bucket: notes, Key: aws.String("public/copy"), CopySource: aws.String("photos/" + key)})
		return err
	}
	list := func(name, prefix string) error {
		_, err := as(name).ListObjectsV2(ctx, &awss3.ListObjectsV2Input{Bucket: photos, Prefix: &prefix})
		return err
	}
	if err := errors.Join(put("whole", "secret"), put("public", "public/f"), copyToNotes("public", "public/f"), list("public", "public/"), list("whole", "")); err != nil {
		t.Fatal(err)
	}
	for what, err := range map[string]error{
		"writing outside the root":       put("public", "f"),
		"copying from outside the root":  copyToNotes("public", "secret"),
		"listing the whole database":     list("public", ""),
		"taking the root for a database": put("photos", "f"),
	} {
		if err == nil || !strings.Contains(err.Error(), "AccessDenied") {
			t.Errorf("%s: %v, want AccessDenied", what, err)
		}
	}
	buckets, err := as("whole").ListBuckets(ctx, nil)
	if err != nil || len(buckets.Buckets) != 2 || *buckets.Buckets[0].Name != *notes || *buckets.Buckets[1].Name != *photos {
		t.Errorf("the buckets: %+v, %v", buckets, err)
	}
	api, err := client.New("http://localhost/notes/", &client.Options{HTTP: c, Token: secrets["public"]})
	if err != nil {
		t.Fatal(err)
	}
	if versions, err := api.History(ctx, "copy"); err != nil || len(versions) != 1 || versions[0].Digest != sha256.Sum256([]byte("public/f")) {
		t.Errorf("the copy, through the API: %+v, %v", versions, err)
	}
	if _, err := as("whole").DeleteObject(ctx, &awss3.DeleteObjectInput{Bucket: photos, Key: aws.String("secret")}); err != nil {
		t.Fatal(err)
	}
	history, err := as("whole").ListObjectVersions(ctx, &awss3.ListObjectVersionsInput{Bucket: photos})
	if err != nil || len(history.Versions) != 2 || len(history.DeleteMarkers) != 1 {
		t.Errorf("the versions: %+v, %v", history, err)
	}
}

func TestALifecycleRuleLastsAsLongAsItsKey(t *testing.T) {
	need.NotOnWindows(t, "its subtests serve on a socket, which serve refuses there")
	file, people := filepath.Join(t.TempDir(), "db"), filepath.Join(t.TempDir(), "accounts")
	secret, other := addToken(t, people, "app", "--s3"), addToken(t, people, "other", "--s3")
	bucket := aws.String("logs")
	ruleIs := func(t *testing.T, want types.ExpirationStatus) {
		t.Helper()
		client := connectS3(serveSocket(t, file, "--users", people), "other", other)
		got, err := client.GetBucketLifecycleConfiguration(t.Context(), &awss3.GetBucketLifecycleConfigurationInput{Bucket: bucket})
		kit.Must(t, err)
		if got.Rules[0].Status != want {
			t.Errorf("the rule is %s, want %s", got.Rules[0].Status, want)
		}
	}

	t.Run("set", func(t *testing.T) {
		client := connectS3(serveSocket(t, file, "--users", people), "app", secret)
		_, err := client.CreateBucket(t.Context(), &awss3.CreateBucketInput{Bucket: bucket})
		kit.Must(t, err)
		_, err = client.PutBucketLifecycleConfiguration(t.Context(), &awss3.PutBucketLifecycleConfigurationInput{
			Bucket: bucket,
			LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{{
				Status:     types.ExpirationStatusEnabled,
				Filter:     &types.LifecycleRuleFilter{Prefix: aws.String("")},
				Expiration: &types.LifecycleExpiration{Days: aws.Int32(30)},
			}}},
		})
		kit.Must(t, err)
	})
	t.Run("after a restart", func(t *testing.T) {
		ruleIs(t, types.ExpirationStatusEnabled)
	})
	if !expiresAnObject(t, file, people) {
		t.Error("the rule of a valid key expires nothing")
	}

	if code := run(t.Context(), cli.NewEnv(), []string{"token", "rm", "--quiet", people, "app"}); code != 0 {
		t.Fatalf("token remove ended with %d", code)
	}
	addToken(t, people, "app", "--s3")
	t.Run("after a new key of that name", func(t *testing.T) {
		ruleIs(t, types.ExpirationStatusDisabled)
	})
	if expiresAnObject(t, file, people) {
		t.Error("the rule of a replaced key expires an object")
	}
}

func TestLifecycleRulesOfEarlierReleasesAreInForce(t *testing.T) {
	people := filepath.Join(t.TempDir(), "accounts")
	secret := addToken(t, people, "app", "--s3")
	for _, c := range []struct {
		name, setBy string
		inForce     bool
	}{
		{"0.4", "", true},
		{"0.7", fmt.Sprintf("app/%.2x", sha256.Sum256([]byte(secret))), true},
		{"0.8", "app/e3b0", true},
		{"0.8, by a key that is gone", "gone/e3b0", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "db")
			db, tree, err := stardust.OpenTree(file, nil)
			kit.Must(t, err)
			rules := "<LifecycleConfiguration SetBy='" + c.setBy + "'><Rule><Status>Enabled</Status><Filter><Prefix></Prefix></Filter>" +
				"<Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>"
			patch, err := stardust.Parse(fmt.Appendf(nil, "{%q: %q}", attributes.NameLifecycle, rules), stardust.JSON)
			kit.Must(t, err)
			_, err = tree.Mkdir("logs", nil)
			kit.Must(t, err)
			_, err = tree.Patch("logs", patch, nil)
			kit.Must(t, err, db.Close())

			if got := expiresAnObject(t, file, people); got != c.inForce {
				t.Errorf("an object expires: %v, want %v", got, c.inForce)
			}
		})
	}
}

// expiresAnObject writes an object to the bucket "logs", and reports whether the S3 endpoint
// of serve deletes the object when it applies the lifecycle rules 40 days later.
func expiresAnObject(t *testing.T, file, people string) bool {
	t.Helper()
	db, tree, err := stardust.OpenTree(file, nil)
	kit.Must(t, err)
	defer func() { kit.Must(t, db.Close()) }()
	_, err = tree.Put("logs/old", strings.NewReader("line"), nil)
	kit.Must(t, err)
	accountsFile, err := accounts.Open(people, false)
	kit.Must(t, err)

	e, _ := testEnv()
	e.Now = func() time.Time { return time.Now().AddDate(0, 0, 40) }
	endpoint, err := serve.S3Handler(e, map[string]*stardust.DB{"": db}, &serve.Flags{S3: true}, accountsFile)
	kit.Must(t, err)
	kit.Must(t, endpoint.Expire(t.Context()), endpoint.Close(t.Context()))

	_, err = tree.Stat("logs/old")
	if errors.Is(err, fs.ErrNotExist) {
		return true
	}
	kit.Must(t, err)
	return false
}
