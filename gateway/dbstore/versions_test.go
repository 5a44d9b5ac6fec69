package dbstore_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"

	"github.com/aws/aws-sdk-go-v2/aws"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// listVersions returns a line for each entry. The SDK sorts a page by kind, so only pages
// of one entry keep the order.
func listVersions(t *testing.T, c *awss3.Client, prefix, delimiter string, size int32) (lines []string) {
	t.Helper()
	pages := awss3.NewListObjectVersionsPaginator(c, &awss3.ListObjectVersionsInput{Bucket: aws.String("data"), Prefix: &prefix, Delimiter: &delimiter, MaxKeys: &size})
	for pages.HasMorePages() && len(lines) < 1000 {
		page, err := pages.NextPage(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range page.Versions {
			lines = append(lines, fmt.Sprint(*v.Key, " version ", *v.VersionId, " ", *v.IsLatest))
		}
		for _, v := range page.DeleteMarkers {
			lines = append(lines, fmt.Sprint(*v.Key, " marker ", *v.VersionId, " ", *v.IsLatest))
		}
		for _, p := range page.CommonPrefixes {
			lines = append(lines, *p.Prefix)
		}
	}
	return lines
}

// deleteKey deletes by DeleteObject or by DeleteObjects, and returns the marker's id.
func deleteKey(t *testing.T, c *awss3.Client, key string, many bool) string {
	t.Helper()
	if many {
		out, err := c.DeleteObjects(t.Context(), &awss3.DeleteObjectsInput{Bucket: aws.String("data"), Delete: &types.Delete{Objects: []types.ObjectIdentifier{{Key: &key}}}})
		if err != nil || len(out.Deleted) != 1 || !aws.ToBool(out.Deleted[0].DeleteMarker) {
			t.Fatalf("%+v, %v", out, err)
		}
		return *out.Deleted[0].DeleteMarkerVersionId
	}
	out, err := c.DeleteObject(t.Context(), &awss3.DeleteObjectInput{Bucket: aws.String("data"), Key: &key})
	if err != nil || !aws.ToBool(out.DeleteMarker) {
		t.Fatalf("%+v, %v", out, err)
	}
	return *out.VersionId
}

// The keys sort differently from the tree's names, "a" alternates between file and
// directory, and directories vanish with their last object and return as new entities.
func TestEveryWriteAndDeleteIsListedWithTheIdThatItWasAnswered(t *testing.T) {
	need.SlowUnderWine(t)
	db := openDB(t)
	makeBucket(t, db, "data")
	c := serve(t, db, s3.Options{})
	keys := []string{"a", "a/b", "a/b.c/d", "a-b/c", "a-b-c/d", "a.b", "a0", "z/y/x"}
	history, there := map[string][]string{}, map[string]bool{}
	random := rand.New(rand.NewPCG(1, 2))
	for step := range 80 {
		key := keys[random.IntN(len(keys))]
		inTheWay := func(k string) bool {
			return there[k] && (strings.HasPrefix(k, key+"/") || strings.HasPrefix(key, k+"/"))
		}
		switch {
		case there[key] && random.IntN(4) > 0:
			id := deleteKey(t, c, key, step%2 == 0)
			history[key], there[key] = append(history[key], "marker "+id), false
			if _, err := c.GetObject(t.Context(), &awss3.GetObjectInput{Bucket: aws.String("data"), Key: &key, VersionId: &id}); codeOf(err) != "MethodNotAllowed" {
				t.Errorf("reading a marker: %v", err)
			}
		case !slices.ContainsFunc(keys, inTheWay):
			history[key], there[key] = append(history[key], "version "+*put(t, c, key, fmt.Sprint(step)).VersionId), true
		}
	}
	if len(history) != len(keys) {
		t.Fatalf("not every key was written: %v", history)
	}
	for _, ask := range [][2]string{{"", ""}, {"", "/"}, {"a/", "/"}, {"a-", ""}, {"a", "b"}, {"z/y/x", ""}, {"a//", ""}} {
		prefix, delimiter := ask[0], ask[1]
		var want []string
		for _, key := range slices.Sorted(maps.Keys(history)) {
			rest, selected := strings.CutPrefix(key, prefix)
			if head, _, cut := strings.Cut(rest, delimiter); selected && cut && delimiter != "" {
				want = slices.Compact(append(want, prefix+head+delimiter))
			} else if selected {
				for i, v := range slices.Backward(history[key]) {
					want = append(want, fmt.Sprint(key, " ", v, " ", i == len(history[key])-1))
				}
			}
		}
		for _, size := range []int32{1, 7, 1000} {
			got := listVersions(t, c, prefix, delimiter, size)
			if size > 1 {
				slices.Sort(got)
				slices.Sort(want)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%q in pages of %d:\n got %q\nwant %q", ask, size, got, want)
			}
		}
	}
}

func TestVersionsAreReadAfterAnotherProgramRenamedTheirDirectory(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	c := serve(t, db, s3.Options{})
	first := *put(t, c, "old/key", "one").VersionId
	directory, err := nodes.Resolve(db.Tree(), "data/old")
	if err == nil {
		directory, err = db.Tree().Move(directory.Entity, directory.Parent, "new", 0, false)
	}
	if err != nil {
		t.Fatal(err)
	}
	second := *put(t, c, "new/key", "two").VersionId
	want := []string{
		"new/key version " + second + " true", "new/key version " + first + " false",
		fmt.Sprint("old/key marker ", directory.Revision, ".0 true"), "old/key version " + first + " false",
	}
	if got := listVersions(t, c, "", "", 1); !slices.Equal(got, want) {
		t.Errorf("listed %q, want %q", got, want)
	}
	for _, key := range []string{"old/key", "new/key"} {
		if got := get(t, c, &awss3.GetObjectInput{Key: &key, VersionId: &first}); got != "one" {
			t.Errorf("%s was %q", key, got)
		}
	}
}

func TestFilesOfOneCommitThatGetOneKeyAreTwoVersions(t *testing.T) {
	db := openDB(t)
	tree, c := db.Tree(), serve(t, db, s3.Options{})
	if _, err := tree.Import(t.Context(), fstest.MapFS{"data/blue/f": {Data: []byte("blue")}, "data/green/f": {Data: []byte("green")}}, "/", nil); err != nil {
		t.Fatal(err)
	}
	for _, move := range [][2]string{{"blue", "old"}, {"green", "blue"}} {
		directory, err := nodes.Resolve(tree, "data/"+move[0])
		if err == nil {
			_, err = tree.Move(directory.Entity, directory.Parent, move[1], 0, false)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	for _, line := range listVersions(t, c, "blue/", "", 1) {
		if fields := strings.Fields(line); fields[1] == "version" {
			got = append(got, get(t, c, &awss3.GetObjectInput{Key: &fields[0], VersionId: &fields[2]}))
		}
	}
	if !slices.Equal(got, []string{"green", "blue"}) {
		t.Errorf("%q", got)
	}
}

func TestRacingCopiesAreAnsweredWithTheirOwnVersions(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	c := serve(t, db, s3.Options{})
	var group sync.WaitGroup
	for _, source := range []string{"a", "b", "c", "d"} {
		put(t, c, source, source)
		group.Go(func() {
			for range 20 {
				out, err := c.CopyObject(t.Context(), &awss3.CopyObjectInput{Bucket: new("data"), Key: new("copy"), CopySource: new("data/" + source)})
				if err != nil {
					t.Error(err)
				} else if got := get(t, c, &awss3.GetObjectInput{Key: new("copy"), VersionId: out.VersionId}); got != source {
					t.Errorf("the copy of %s was answered with that of %s", source, got)
				}
			}
		})
	}
	group.Wait()
}

func TestANewBucketHasNoVersionsOfAnEarlierOneOfItsName(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	c := serve(t, db, s3.Options{})
	version := put(t, c, "key", "of the first owner").VersionId
	bucket, err := nodes.Resolve(db.Tree(), "data")
	if err == nil {
		_, err = db.Tree().Move(bucket.Entity, 0, "retired", 0, false)
	}
	if err != nil {
		t.Fatal(err)
	}
	makeBucket(t, db, "data")
	if _, err := c.HeadObject(t.Context(), &awss3.HeadObjectInput{Bucket: new("data"), Key: new("key"), VersionId: version}); err == nil {
		t.Error("it was read")
	}
}

func TestAKeysRootHasNoVersionsOfAnEarlierDirectoryOfItsName(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	old := put(t, serve(t, db, s3.Options{}), "home/file", "of the predecessor")
	home, err := nodes.Resolve(db.Tree(), "data/home")
	if err = errors.Join(err, db.Tree().RemoveAll(home.Entity)); err != nil {
		t.Fatal(err)
	}
	c := serve(t, db, s3.Options{Context: func(ctx context.Context, _ string) context.Context {
		return grant.With(ctx, &grant.Grant{Root: "data/home", Write: true})
	}})
	hidden := func() {
		t.Helper()
		_, err := c.GetObject(t.Context(), &awss3.GetObjectInput{Bucket: new("data"), Key: new("home/file"), VersionId: old.VersionId})
		if listed := fmt.Sprint(listVersions(t, c, "home/", "", 100)); codeOf(err) != "NoSuchVersion" || strings.Contains(listed, " "+*old.VersionId+" ") {
			t.Errorf("%v; listed: %s", err, listed)
		}
	}
	hidden()
	own := put(t, c, "home/file", "own")
	deleteKey(t, c, "home/file", false) // the last object, which would take its directory along
	hidden()
	if got := get(t, c, &awss3.GetObjectInput{Bucket: new("data"), Key: new("home/file"), VersionId: own.VersionId}); got != "own" {
		t.Errorf("the key's own version is %q", got)
	}
}
