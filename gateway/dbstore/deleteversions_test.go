package dbstore_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/dbstore"
	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func deleteVersion(t *testing.T, c *awss3.Client, key, id string) error {
	t.Helper()
	_, err := c.DeleteObject(t.Context(), &awss3.DeleteObjectInput{Bucket: aws.String("data"), Key: &key, VersionId: &id})
	return err
}

func checkWhole(t *testing.T, db *stardust.DB) stardust.Info {
	t.Helper()
	report, err := db.Check(t.Context(), nil)
	info, _ := db.Info()
	if err != nil || report.Damaged > 0 {
		t.Fatalf("%v, %v", report.Problems, err)
	}
	return info
}

// Versions go in any order, and the others keep their ids, content and metadata.
func TestVersionsAreDeletedOneByOne(t *testing.T) {
	need.SlowUnderWine(t)
	type version struct{ id, content string }
	for seed := range uint64(4) {
		random, db := rand.New(rand.NewPCG(seed, 4)), openDB(t)
		makeBucket(t, db, "data")
		c := serve(t, db, s3.Options{})
		var left []version // the latest first
		for i := range 5 {
			content := fmt.Sprint("content ", i)
			out, err := c.PutObject(t.Context(), &awss3.PutObjectInput{
				Bucket: aws.String("data"), Key: aws.String("d/k"), Body: strings.NewReader(content), ContentType: aws.String(content),
			})
			if err != nil {
				t.Fatal(err)
			}
			left = slices.Insert(left, 0, version{*out.VersionId, content})
		}
		for len(left) > 0 {
			i := random.IntN(len(left))
			going := left[i].id
			if random.IntN(3) == 0 { // deleting a marker brings the object back
				going = deleteKey(t, c, "d/k", false)
			} else {
				left = slices.Delete(left, i, i+1)
			}
			for range 2 { // the second finds nothing
				if err := deleteVersion(t, c, "d/k", going); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := c.GetObject(t.Context(), &awss3.GetObjectInput{Bucket: aws.String("data"), Key: aws.String("d/k"), VersionId: &going}); codeOf(err) != "NoSuchVersion" {
				t.Fatalf("seed %d: the deleted version %s gives %v", seed, going, err)
			}
			var want []string
			for j, v := range left {
				want = append(want, fmt.Sprint("d/k version ", v.id, " ", j == 0))
				in := &awss3.GetObjectInput{Bucket: aws.String("data"), Key: aws.String("d/k"), VersionId: &v.id}
				head, err := c.HeadObject(t.Context(), &awss3.HeadObjectInput{Bucket: in.Bucket, Key: in.Key, VersionId: in.VersionId})
				if got := get(t, c, in); err != nil || got != v.content || *head.ContentType != v.content || *head.ETag != md5ETag(got) {
					t.Fatalf("seed %d: version %s is %q, %v", seed, v.id, got, err)
				}
			}
			if got, info := listVersions(t, c, "", "", 1), checkWhole(t, db); !slices.Equal(got, want) || info.Payloads != 5 {
				t.Fatalf("seed %d, without %s: %d payloads and\n%q\nwant\n%q", seed, going, info.Payloads, got, want)
			}
		}
	}
}

// As boto3's bucket.object_versions.delete() and bucket.delete() do.
func TestAVersionedBucketIsEmptiedAndDeleted(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	c := serve(t, db, s3.Options{})
	for i := range 12 {
		if put(t, c, fmt.Sprint("a/b/", i%3), fmt.Sprint(i)); i%5 == 1 {
			deleteKey(t, c, fmt.Sprint("a/b/", i%3), false)
		}
	}
	before := checkWhole(t, db)
	var all types.Delete
	for _, line := range listVersions(t, c, "", "", 1000) {
		words := strings.Fields(line)
		all.Objects = append(all.Objects, types.ObjectIdentifier{Key: &words[0], VersionId: &words[2]})
	}
	out, err := c.DeleteObjects(t.Context(), &awss3.DeleteObjectsInput{Bucket: aws.String("data"), Delete: &all})
	if err != nil || len(out.Deleted) != 15 || len(out.Errors) > 0 {
		t.Fatalf("%+v, %v", out, err)
	}
	if left := listVersions(t, c, "", "", 1000); left != nil {
		t.Errorf("%q are left", left)
	}
	if got := contentAt(t, db, before.LastRevision, "data/a/b/1"); got != "10" || checkWhole(t, db).StoredBytes != before.StoredBytes {
		t.Errorf("the owner reads %q in the past, or content was freed", got)
	}
	if _, err := c.DeleteBucket(t.Context(), &awss3.DeleteBucketInput{Bucket: aws.String("data")}); err != nil {
		t.Error(err)
	}
	if _, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}); err != nil {
		t.Fatal(err)
	}
	if left, marks := checkWhole(t, db).StoredBytes, countMarks(t, db); left != 0 || marks != 0 {
		t.Errorf("the owner's forget leaves %d bytes and %d marks", left, marks)
	}
}

func contentAt(t *testing.T, db *stardust.DB, revision int64, path string) string {
	t.Helper()
	then, err := db.AsOf(revision)
	if err != nil {
		t.Fatal(err)
	}
	content, err := fs.ReadFile(then.Tree().FS(), path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func countMarks(t *testing.T, db *stardust.DB) (marks int) {
	t.Helper()
	for transaction, err := range db.Tree().Commits(0) {
		if err != nil {
			t.Fatal(err)
		}
		for _, fact := range transaction.Facts {
			if strings.HasPrefix(fact.Attribute, "stardust/version/") {
				marks++
			}
		}
	}
	return marks
}

// move moves a node that is at a path into a directory, under a name.
func move(t *testing.T, db *stardust.DB, from, directory, name string) {
	t.Helper()
	node, err := nodes.Resolve(db.Tree(), from)
	parent, missing := nodes.Resolve(db.Tree(), directory)
	if err := errors.Join(err, missing); err != nil {
		t.Fatal(err)
	}
	if _, err := db.Tree().Move(node.Entity, parent.Entity, name, 0, false); err != nil {
		t.Fatal(err)
	}
}

func TestADeletedVersionIsHiddenAtItsKeyAlone(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	c := serve(t, db, s3.Options{})
	id := *put(t, c, "inbox/k", "one").VersionId
	if err := db.SetTag(t.Context(), "keep", checkWhole(t, db).LastRevision); err != nil {
		t.Fatal(err)
	}
	move(t, db, "data/inbox", "data", "archive")
	if err := deleteVersion(t, c, "inbox/k", id); err != nil {
		t.Fatal(err)
	}
	if got := listVersions(t, c, "", "", 1); !slices.Equal(got, []string{"archive/k version " + id + " true"}) {
		t.Errorf("after the deletion at the old key: %q", got)
	}
	move(t, db, "data/archive", "data", "inbox")
	if got := listVersions(t, c, "inbox/", "", 1); !slices.Equal(got, []string{"inbox/k version " + id + " true"}) {
		t.Errorf("after its directory came back: %q", got)
	}
}

func TestADeletedMarkerStaysDeleted(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	c := serve(t, db, s3.Options{})
	first, second := *put(t, c, "k", "one").VersionId, *put(t, c, "k", "two").VersionId
	unmarked := deleteVersion(t, c, "k", deleteKey(t, c, "k", false))
	third := *put(t, c, "k", "three").VersionId
	if err := errors.Join(unmarked, deleteVersion(t, c, "k", second)); err != nil {
		t.Fatal(err)
	}
	if got := listVersions(t, c, "", "", 1); !slices.Equal(got, []string{"k version " + third + " true", "k version " + first + " false"}) {
		t.Errorf("%q", got)
	}
}

func TestABucketsSettingsStayBehind(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	c := serve(t, db, s3.Options{})
	hasRule := func(bucket string) bool {
		_, err := c.GetBucketLifecycleConfiguration(t.Context(), &awss3.GetBucketLifecycleConfigurationInput{Bucket: &bucket})
		return codeOf(err) != "NoSuchLifecycleConfiguration"
	}
	setRule := func() int64 {
		rule := types.LifecycleRule{Status: "Enabled", Filter: &types.LifecycleRuleFilter{}, Expiration: &types.LifecycleExpiration{Days: aws.Int32(1)}}
		_, err := c.PutBucketLifecycleConfiguration(t.Context(), &awss3.PutBucketLifecycleConfigurationInput{
			Bucket: aws.String("data"), LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{rule}},
		})
		if err != nil {
			t.Fatal(err)
		}
		return checkWhole(t, db).LastRevision
	}
	withRule := setRule()
	if _, err := history.Copy(t.Context(), db, db.Tree(), "data", "copy", nil); err != nil || hasRule("copy") || !hasRule("data") {
		t.Errorf("the copy has the rule, or the original has lost it: %v", err)
	}
	_, removed := c.DeleteBucketLifecycle(t.Context(), &awss3.DeleteBucketLifecycleInput{Bucket: aws.String("data")})
	if _, err := history.Restore(t.Context(), db, withRule, "data", "data"); errors.Join(removed, err) != nil || hasRule("data") {
		t.Errorf("a restore brought the rule back: %v, %v", removed, err)
	}
	setRule()
	move(t, db, "data", "", "moved")
	if hasRule("moved") {
		t.Error("the rule moved with its directory")
	}
}

func TestAVersionsAgeCountsFromItsArrival(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	old := &core.RunOptions{Time: time.Now().AddDate(0, 0, -100)}
	err := (*core.DB)(db).Run(t.Context(), old, func(ctx context.Context) error {
		files := fstest.MapFS{"data/project/report": {}, "data/trash/old": {}}
		_, err := db.Tree().Import(ctx, files, "/", nil)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	move(t, db, "data/project", "data/trash", "project")
	handler, err := dbstore.NewHandler(db, s3.Options{Credentials: map[string]string{"access": "secret"}})
	if err != nil {
		t.Fatal(err)
	}
	defer handler.Close(context.Background())
	server := httptest.NewServer(handler)
	defer server.Close()
	rule := types.LifecycleRule{Status: "Enabled", Filter: &types.LifecycleRuleFilter{Prefix: aws.String("trash/")}, Expiration: &types.LifecycleExpiration{Days: aws.Int32(30)}}
	_, err = client(server.URL, "access").PutBucketLifecycleConfiguration(t.Context(), &awss3.PutBucketLifecycleConfigurationInput{
		Bucket: aws.String("data"), LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{rule}},
	})
	if err := errors.Join(err, handler.Expire(t.Context())); err != nil {
		t.Fatal(err)
	}
	_, moved := nodes.Resolve(db.Tree(), "data/trash/project/report")
	_, stayed := nodes.Resolve(db.Tree(), "data/trash/old")
	if moved != nil || stayed == nil {
		t.Errorf("what was moved there today: %v; what lay there for 100 days: %v", moved, stayed)
	}
}

func TestLifecycleRulesExpireVersionsAndObjects(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	var days atomic.Int32 // by which the clock of an expiry is ahead
	var revoked atomic.Bool
	handler, err := dbstore.NewHandler(db, s3.Options{
		Credentials: map[string]string{"access": "secret"}, Now: func() time.Time { return time.Now().AddDate(0, 0, int(days.Load())) },
		Authorize: func(_ context.Context, a s3.Access) bool { return !a.Write || !revoked.Load() },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer handler.Close(context.Background())
	server := httptest.NewServer(handler)
	defer server.Close()
	c, bucket := client(server.URL, "access"), aws.String("data")
	set := func(rules ...types.LifecycleRule) error {
		_, err := c.PutBucketLifecycleConfiguration(t.Context(), &awss3.PutBucketLifecycleConfigurationInput{
			Bucket: bucket, LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: rules},
		})
		return err
	}
	old := types.LifecycleRule{
		ID: aws.String("old"), Status: "Enabled", Filter: &types.LifecycleRuleFilter{},
		NoncurrentVersionExpiration: &types.NoncurrentVersionExpiration{NoncurrentDays: aws.Int32(2), NewerNoncurrentVersions: aws.Int32(1)},
	}
	logs := types.LifecycleRule{Status: "Enabled", Filter: &types.LifecycleRuleFilter{Prefix: aws.String("log")}, Expiration: &types.LifecycleExpiration{Days: aws.Int32(9)}}
	byTag, atOnce := logs, logs
	byTag.Filter = &types.LifecycleRuleFilter{Tag: &types.Tag{Key: aws.String("k"), Value: aws.String("v")}}
	atOnce.Expiration = &types.LifecycleExpiration{Days: aws.Int32(0)}
	if got := []string{codeOf(set(old, old)), codeOf(set(byTag)), codeOf(set(atOnce))}; !slices.Equal(got, []string{"InvalidArgument", "NotImplemented", "InvalidArgument"}) {
		t.Errorf("bad rules: %q", got)
	}
	if err := set(old, logs); err != nil {
		t.Fatal(err)
	}
	got, err := c.GetBucketLifecycleConfiguration(t.Context(), &awss3.GetBucketLifecycleConfigurationInput{Bucket: bucket})
	if err != nil || len(got.Rules) != 2 || *got.Rules[1].Filter.Prefix != "log" || *got.Rules[1].ID == "" {
		t.Fatalf("%+v, %v", got, err)
	}
	if minimum := got.TransitionDefaultMinimumObjectSize; minimum != types.TransitionDefaultMinimumObjectSizeAllStorageClasses128k {
		t.Errorf("Terraform would wait for another smallest size to transition than %q", minimum)
	}
	for i := range 4 {
		put(t, c, "file", fmt.Sprint(i))
	}
	put(t, c, "log", "line")
	expire := func(after int32, want string) {
		t.Helper()
		days.Store(after)
		err := handler.Expire(t.Context())
		days.Store(0)
		var left []string
		for _, line := range listVersions(t, c, "", "", 1) {
			left = append(left, strings.Join(strings.Fields(line)[:2], " "))
		}
		if got := strings.Join(left, ","); err != nil || got != want {
			t.Errorf("after %d days: %s, %v", after, got, err)
		}
	}
	revoked.Store(true)
	expire(10, "file version,file version,file version,file version,log version")
	got, err = c.GetBucketLifecycleConfiguration(t.Context(), &awss3.GetBucketLifecycleConfigurationInput{Bucket: bucket})
	if err != nil || got.Rules[0].Status != "Disabled" {
		t.Errorf("the rules of a revoked key: %+v, %v", got, err)
	}
	revoked.Store(false)
	later, err := dbstore.NewHandler(db, s3.Options{
		Credentials: map[string]string{"access": "another"}, Now: func() time.Time { return time.Now().AddDate(1, 0, 0) },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer later.Close(context.Background())
	if err := later.Expire(t.Context()); err != nil { // which must expire nothing
		t.Fatal(err)
	}
	expire(1, "file version,file version,file version,file version,log version")
	expire(3, "file version,file version,log version")
	expire(10, "file version,file version,log marker,log version")
	if info := checkWhole(t, db); info.Payloads != 5 {
		t.Errorf("a rule has erased history: %d payloads", info.Payloads)
	}
	if _, err := c.DeleteBucketLifecycle(t.Context(), &awss3.DeleteBucketLifecycleInput{Bucket: bucket}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.GetBucketLifecycleConfiguration(t.Context(), &awss3.GetBucketLifecycleConfigurationInput{Bucket: bucket}); codeOf(err) != "NoSuchLifecycleConfiguration" {
		t.Errorf("after its deletion: %v", err)
	}
}
