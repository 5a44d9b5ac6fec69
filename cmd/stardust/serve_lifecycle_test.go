package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/accounts"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

func TestALifecycleRuleLastsAsLongAsItsKey(t *testing.T) {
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

	if code := run(t.Context(), newEnv(), []string{"token", "rm", "--quiet", people, "app"}); code != 0 {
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
	endpoint, err := s3Handler(e, map[string]*stardust.DB{"": db}, &databaseServeFlags{s3: true}, accountsFile)
	kit.Must(t, err)
	kit.Must(t, endpoint.Expire(t.Context()), endpoint.Close(t.Context()))

	_, err = tree.Stat("logs/old")
	if errors.Is(err, fs.ErrNotExist) {
		return true
	}
	kit.Must(t, err)
	return false
}
