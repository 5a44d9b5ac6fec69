package main

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/gateway/dbstore"
	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// The writer is still running when the second replica starts, so it cannot have pushed on exit.
func TestAnS3WriteReachesAnotherReplica(t *testing.T) {
	t.Setenv(cli.EnvAccessKey, "access")
	t.Setenv(cli.EnvSecretKey, "secret")
	dir, bucket := t.TempDir(), "file://"+t.TempDir()
	succeeds(t, dir, "create "+bucket)
	writer := connectS3(serveSocket(t, filepath.Join(dir, "one"), "--upstream", bucket), "access", "secret")
	if _, err := writer.CreateBucket(t.Context(), &awss3.CreateBucketInput{Bucket: new("data")}); err != nil {
		t.Fatal(err)
	}
	if _, err := writer.PutObject(t.Context(), &awss3.PutObjectInput{Bucket: new("data"), Key: new("a.txt"), Body: strings.NewReader("from S3")}); err != nil {
		t.Fatal(err)
	}
	other := serveSocket(t, filepath.Join(dir, "two"), "--upstream", bucket)
	// The page, and what it asks for.
	for path, want := range map[string]string{"/": "Stardust", "/v1/files/data/": "a.txt", "/v1/files/data/a.txt": "from S3"} {
		if code, text := fetch(t, other, "GET", path, ""); code != http.StatusOK || !strings.Contains(text, want) {
			t.Errorf("%s: %d %s", path, code, text)
		}
	}
}

// openLagging opens a live replica that never polls.
func openLagging(t *testing.T, store objectstore.Store) *bucketdb.DB {
	t.Helper()
	db, err := bucketdb.Open(t.Context(), store, filepath.Join(t.TempDir(), "db"), &bucketdb.LiveOptions{
		Database:   &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}},
		StaleReads: true,
		Sleep:      func(ctx context.Context, _ time.Duration) error { <-ctx.Done(); return ctx.Err() },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func TestALiveServerDoesWhatItAcknowledgesOnAStaleReplica(t *testing.T) {
	must := func(t *testing.T, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	// At revision $OLD, bkt/old has 4 bytes and bkt/gone exists. Then another machine writes.
	for name, c := range map[string]struct {
		method, target, body, ifSize string
		path                         string
		size                         int64 // afterwards; -1 if the path is gone
	}{
		"delete":             {"DELETE", "/bkt/new", "", "", "bkt/new", -1},
		"conditional delete": {"DELETE", "/bkt/new", "", "5", "bkt/new", -1},
		"delete a version":   {"DELETE", "/bkt/new?versionId=$VERSION", "", "", "bkt/new", -1},
		"restore":            {"POST", "/v1/restore", `{"paths":["bkt/old"],"at":$OLD}`, "", "bkt/old", 4},
		"restore a deletion": {"POST", "/v1/restore-deleted", `{"paths":["bkt/gone"]}`, "", "bkt/gone", 4},
		"make a directory":   {"PUT", "/v1/directories/bkt/dir", "", "", "bkt/dir", 0},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, bucket := t.Context(), memory.New(nil)
			other := openLagging(t, bucket)
			_, _, err := nodes.MakeDirectories(other.Tree(), "bkt/dir")
			must(t, err)
			objects := dbstore.New(other.DB, "bkt", nil)
			put := func(path objectstore.Path, text string) string {
				result, err := objects.Put(ctx, path, objectstore.Bytes([]byte(text)), nil)
				must(t, err)
				return result.Version
			}
			put("gone", "good")
			put("old", "good")
			old, err := other.Snapshot()
			must(t, err)
			stale := openLagging(t, bucket)
			put("old", "worse")
			fill := strings.NewReplacer("$VERSION", put("new", "fresh"), "$OLD", strconv.FormatInt(old.Revision(), 10))
			must(t, other.Tree().Delete("bkt/gone", nil))
			must(t, other.Tree().Delete("bkt/dir", nil))

			r := httptest.NewRequestWithContext(ctx, c.method, fill.Replace(c.target), strings.NewReader(fill.Replace(c.body)))
			w := httptest.NewRecorder()
			if c.ifSize != "" {
				r.Header.Set("X-Amz-If-Match-Size", c.ifSize)
			}
			if strings.HasPrefix(c.target, "/v1/") {
				r.Header.Set("Content-Type", "application/json")
				api.New(stale.DB, nil).ServeHTTP(w, r)
			} else {
				handler, err := dbstore.NewHandler(stale.DB, s3.Options{Anonymous: true})
				must(t, err)
				defer handler.Close(ctx)
				handler.ServeHTTP(w, r)
			}
			must(t, other.Sync(ctx))
			got, err := nodes.Resolve(other.Tree(), c.path)
			if errors.Is(err, stardust.StatusNotFound) {
				got.Size = -1
			}
			if w.Code >= 300 || got.Size != c.size {
				t.Errorf("answer %d %s; the size is %d, want %d", w.Code, w.Body, got.Size, c.size)
			}
		})
	}
}
