package server_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/gateway/dbstore"
	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/gateway/server"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func TestWritesAndConditionsSeeWhatAnotherMachineWrote(t *testing.T) {
	store := memory.New(nil)
	machine := func() *world {
		db, err := bucketdb.Open(t.Context(), store, filepath.Join(t.TempDir(), "db"), &bucketdb.LiveOptions{
			Every: time.Hour, StaleReads: true, Database: &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}},
		})
		kit.Must(t, err)
		t.Cleanup(func() { _ = db.Close() })
		return &world{t: t, db: db.DB}
	}
	here, there := machine(), machine()
	endpoint, err := dbstore.NewHandler(here.db, s3.Options{Anonymous: true})
	kit.Must(t, err)
	defer endpoint.Close(t.Context())
	here.base = kit.Serve(t, server.NewSite(here.db, &server.Options{S3: endpoint}))
	const sdk = "Amz-Sdk-Invocation-Id"
	for i, c := range []struct {
		status       int
		method, path string
		header       []string
	}{
		{404, "GET", "/v1/files/%s/f", nil}, // a plain read does not ask the bucket
		{200, "GET", "/v1/files/%s/f", []string{"If-Match", "*"}},
		{200, "PUT", "/v1/files/%s/f", []string{"If-Match", "*"}},
		{204, "DELETE", "/v1/files/%s/f", nil},
		{201, "PUT", "/dav/%s/beside", nil},
		{201, "MOVE", "/dav/%s/f", []string{"Destination", "/dav/moved"}},
		{200, "PUT", "/%s/f", []string{sdk, "1", "If-Match", "*"}},
		{200, "HEAD", "/%s/f", []string{sdk, "1", "If-Match", "*"}},
	} {
		directory := fmt.Sprint("new", i)
		there.put(directory+"/f", "content")
		here.want(c.status, c.method, fmt.Sprintf(c.path, directory), "", c.header...)
	}
}

// packReads counts the requests for content.
type packReads struct {
	objectstore.Store
	count atomic.Int64
}

func (s *packReads) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if strings.Contains(fmt.Sprint(path), "packs/") {
		s.count.Add(1)
	}
	return s.Store.Get(ctx, path, options)
}

func TestADownloadFromABucketJoinsAndKeepsItsReads(t *testing.T) {
	store := &packReads{Store: memory.New(nil)}
	options := stardust.Options{MemoryBudget: 32 << 20, Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}}
	db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), &options)
	kit.Must(t, err)
	defer db.Close()
	w, noise := &world{t: t, db: db}, make([]byte, 18<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	w.put("large", string(noise))
	for i := range 40 {
		w.put(fmt.Sprint("small/", i), string(noise[i:][:5000]))
	}
	_, err = bucketdb.Push(t.Context(), db, store, nil)
	kit.Must(t, err)
	options.ReadOnly = true
	from := func(context.Context, *stardust.DB) (objectstore.Store, error) { return store, nil }
	reader, err := bucketdb.OpenReplica(t.Context(), from, bucketdb.ReplicaOptions{Cache: bucketdb.Cache{Dir: filepath.Join(t.TempDir(), "cache")}, Database: options})
	kit.Must(t, err)
	defer reader.Close()
	w.base = kit.Serve(t, server.NewSite(reader.DB, nil))
	requests := func(path string) int64 {
		before := store.count.Load()
		w.want(200, "GET", "/v1/files/"+path, "")
		return store.count.Load() - before
	}
	if n := requests("small?format=zip"); n == 0 || n > 4 {
		t.Errorf("40 files took %d requests", n)
	}
	requests("large")
	if n := requests("?format=tar"); n != 0 {
		t.Errorf("a second reading took %d requests", n)
	}
}

func TestALinkAndASeenRevisionHoldOnADatabaseInABucket(t *testing.T) {
	store := memory.New(nil)
	people, err := accounts.Open(filepath.Join(t.TempDir(), "accounts"), true)
	kit.Must(t, err)
	kit.Must(t, people.SetUser(accounts.User{Name: "ann", Write: true}, password))
	machine := func() *world {
		db, err := bucketdb.Open(t.Context(), store, filepath.Join(t.TempDir(), "db"), &bucketdb.LiveOptions{
			Every: time.Hour, Database: &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}},
		})
		kit.Must(t, err)
		t.Cleanup(func() { _ = db.Close() })
		return &world{t: t, db: db.DB, base: kit.Serve(t, server.NewSite(db.DB, &server.Options{Accounts: people}))}
	}
	here := machine()
	seen := here.put("inbox/a", "first").Revision
	link := here.shareAs(`{"path":"inbox"}`, "user", "ann").Path
	there := machine()
	there.put("inbox/b", "second")
	if _, text := there.want(200, "GET", link+"v1/files/a", ""); text != "first" {
		t.Errorf("the link shows %q on another machine", text)
	}
	remove := func(status int, seen int64) {
		here.want(status, "POST", "/v1/remove", fmt.Sprintf(`{"paths":["inbox"],"recursive":true,"seen":%d}`, seen), "user", "ann", "Content-Type", "application/json")
	}
	remove(409, seen)
	here.want(200, "GET", link+"v1/files/b", "")
	remove(204, there.put("other", "third").Revision)
	here.want(404, "GET", link+"v1/files/a", "")
}
