package dbstore_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust/gateway/dbstore"
	"github.com/stardustdb/stardust/internal/nodes"
)

// Whatever is put and deleted, a bucket lists just the keys that are left.
func TestFoldersAreObjectsLikeOthers(t *testing.T) {
	keys := []string{"a/", "a/b/", "a/b/c/", "a/b/c/f", "a/b/f", "a/f", "a.b/", "a.b/f"}
	q, there, random := newRequests(t), map[string]bool{}, rand.New(rand.NewPCG(1, 2))
	for step := range 150 {
		key := keys[random.IntN(len(keys))]
		if there[key] = random.IntN(5) < 2; there[key] {
			q.want(200, "PUT", key, "")
		} else {
			q.want(204, "DELETE", key, "")
		}
		left := slices.DeleteFunc(slices.Sorted(slices.Values(keys)), func(key string) bool { return !there[key] })
		if got := q.want(200, "GET", "", "").all("Key"); got != strings.Join(left, " ") {
			t.Fatalf("step %d, of %s: listed %q, want %q", step, key, got, left)
		}
		q.want(map[bool]int{true: 200, false: 404}[there[key]], "HEAD", key, "")
	}
}

func TestAFolderKeepsItsMetadata(t *testing.T) {
	q := newRequests(t)
	first := q.want(200, "PUT", "a/b/", "", "Content-Type", "application/x-directory", "X-Amz-Meta-Mode", "448", "X-Amz-Meta-Old", "1")
	same(t, "the commit of both directories", strings.Split(first.version(), ".")[0], fmt.Sprint(q.revision()))
	q.want(200, "PUT", "a/b/f", "x")
	head := q.want(200, "HEAD", "a/b/", "")
	same(t, "the folder", head.Get("Content-Type")+head.Get("X-Amz-Meta-Mode")+head.Get("ETag"), "application/x-directory448"+md5ETag(""))
	q.want(412, "PUT", "a/b/", "", "If-None-Match", "*")
	q.want(404, "PUT", "a/", "", "If-Match", md5ETag(""))
	q.want(501, "PUT", "a/b/f/", "")

	q.want(200, "PUT", "a/b/", "", "X-Amz-Copy-Source", "data/a/b/", "X-Amz-Metadata-Directive", "REPLACE", "X-Amz-Meta-Mode", "493")
	q.want(200, "PUT", "c/", "", "X-Amz-Copy-Source", "data/a/b/")
	for _, key := range []string{"a/b/", "c/"} {
		head := q.want(200, "HEAD", key, "")
		same(t, key, head.Get("X-Amz-Meta-Mode")+head.Get("X-Amz-Meta-Old"), "493")
	}
	same(t, "in the folder", q.want(200, "GET", "?prefix=a/b/&delimiter=/", "").all("Key"), "a/b/ a/b/f")
	same(t, "versions", q.want(200, "GET", "?versions", "").all("Key"), "a/b/ a/b/f c/")
}

func TestDeletingAllKeysAtOnceEmptiesTheBucket(t *testing.T) {
	keys := []string{"a/", "a/b/", "a/b/f", "a/c/", "a/c/f"}
	q := newRequests(t)
	for range 10 {
		for _, key := range keys {
			q.want(200, "PUT", key, "")
		}
		var deleting sync.WaitGroup
		for _, key := range keys {
			deleting.Go(func() { q.want(204, "DELETE", key, "") })
		}
		deleting.Wait()
		same(t, "left", q.want(200, "GET", "", "").all("Key"), "")
	}
	q.want(204, "DELETE", "", "")
}

// They may be somebody's, with permissions, so only the bucket's end removes them.
func TestDirectoriesOfOtherProgramsStayUnlistedOnceEmptied(t *testing.T) {
	q := newRequests(t)
	for _, path := range []string{"data/a", "data/a/b", "data/a/empty"} {
		if _, _, err := nodes.MakeDirectories(q.db.Tree(), path); err != nil {
			t.Fatal(err)
		}
	}
	q.want(200, "PUT", "a/b/f", "x")
	same(t, "listed", q.want(200, "GET", "", "").all("Key"), "a/b/f a/empty/")
	q.want(204, "DELETE", "a/b/f", "")
	q.want(409, "DELETE", "", "")
	q.want(204, "DELETE", "a/empty/", "")
	same(t, "left", q.want(200, "GET", "", "").all("Key"), "")
	if list, err := dbstore.New(q.db, "data", nil).ListWithDelimiter(t.Context(), nil); err != nil || len(list.CommonPrefixes) > 0 {
		t.Errorf("%+v, %v", list, err)
	}
	if _, err := nodes.Resolve(q.db.Tree(), "data/a/b"); err != nil {
		t.Error(err)
	}
	q.want(204, "DELETE", "", "")
}
