package store

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/store/prefix"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/internal/testing/azuretest"
	"github.com/stardustdb/stardust/internal/testing/gcstest"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/azure"
	"github.com/stardustdb/stardust/objectstore/gcs"
	"github.com/stardustdb/stardust/objectstore/registry"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// urlVariable names the bucket of TestYourBucket.
const urlVariable = "STARDUST_TEST_STORE"

func TestYourBucket(t *testing.T) {
	url := os.Getenv(urlVariable)
	if url == "" {
		t.Skip("make test-store URL=s3://bucket/prefix runs it")
	}
	qualify(t, url)
}

func TestOurServersQualifyAndKeepTheirOtherObjects(t *testing.T) {
	need.BeforeRelease(t)
	for name, start := range map[string]func(*testing.T) string{
		"MinIO": func(t *testing.T) string {
			server := s3test.StartMinIO(t)
			t.Setenv("AWS_ACCESS_KEY_ID", s3test.AccessKey)
			t.Setenv("AWS_SECRET_ACCESS_KEY", s3test.SecretKey)
			return "s3://" + server.Bucket(t, "bucket") + "/used?path-style=true&region=" + s3test.Region + "&endpoint=" + server.Endpoint
		},
		"Azure's emulator": func(t *testing.T) string {
			server := azuretest.Start(t)
			t.Setenv(azure.KeyVariable, azuretest.Key)
			return "az://" + server.Container(t, "container") + "/used?account=" + azuretest.Account + "&endpoint=" + server.Endpoint
		},
		"Google's emulator": func(t *testing.T) string {
			server := gcstest.Start(t)
			return "gs://" + server.Bucket(t, "bucket") + "/used?anonymous=true&endpoint=" + server.Endpoint
		},
	} {
		t.Run(name, func(t *testing.T) {
			url := start(t)
			whole := open(t, strings.Replace(url, "/used?", "?", 1))
			for _, path := range []objectstore.Path{"other", "used/log/1", "used/own"} {
				_, err := whole.Put(t.Context(), path, objectstore.Bytes([]byte("the user's")), nil)
				kit.Must(t, err)
			}
			before := inventory(t, whole)
			t.Run("qualifies", func(t *testing.T) { qualify(t, url) })
			after := inventory(t, whole)
			if !slices.Equal(after, before) {
				t.Errorf("the bucket had %q, and has %q", before, after)
			}
		})
	}
}

func inventory(t *testing.T, store objectstore.Store) (objects []string) {
	t.Helper()
	for meta, err := range store.List(t.Context(), nil) {
		kit.Must(t, err)
		objects = append(objects, string(meta.Path)+" "+meta.ETag)
	}
	return objects
}

// open opens a bucket with the user's credentials, and with retries, as the program does.
func open(t *testing.T, url string) objectstore.Store {
	t.Helper()
	var stores registry.Registry
	stores.Register("s3", s3.Opener(nil))
	stores.Register("gs", gcs.Opener(nil))
	stores.Register("az", azure.Opener(nil))
	store, closer, err := stores.Open(t.Context(), url, &registry.Options{Retry: new(retry.Options)})
	kit.Must(t, err)
	t.Cleanup(func() { _ = closer.Close() })
	return store
}

// qualify runs all checks below a fresh prefix of a bucket, and removes what they wrote.
func qualify(t *testing.T, url string) {
	t.Helper()
	fresh := prefix.New(open(t, url), objectstore.Path("stardust-test-"+strings.ToLower(rand.Text()[:12])))
	if len(inventory(t, fresh)) > 0 { // this also stops at wrong keys, with one message
		t.Fatalf("%s is not empty", fresh)
	}
	t.Logf("writing below %s; if you interrupt this, remove that prefix yourself", fresh)
	t.Cleanup(func() { kit.Must(t, removeAll(context.WithoutCancel(t.Context()), fresh)) })
	t.Run("live database", func(t *testing.T) { runLiveDatabase(t, prefix.New(fresh, "live")) })
	t.Run("store suite", func(t *testing.T) {
		stores := 0
		storetest.Run(t, func(t *testing.T) objectstore.Store {
			stores++
			store := prefix.New(fresh, objectstore.Path(fmt.Sprint("suite/", stores)))
			t.Cleanup(func() { kit.Must(t, abortUploads(context.WithoutCancel(t.Context()), store)) })
			return store
		}, featuresOf(url))
	})
}

// featuresOf allows a bucket what the tested servers of its protocol do differently.
func featuresOf(url string) storetest.Features {
	features := storetest.Features{LooseKeyPaths: true, NoDotPaths: true, Excused: map[string]string{
		"Path/with long segments are kept up to the store's limit": "the limit depends on the server and the prefix",
		"Path/never lead out of the store":                         "a faulty server could take its names for objects outside the prefix",
	}}
	scheme, _, _ := strings.Cut(strings.ToLower(url), ":")
	switch scheme {
	case "s3":
		features.LooseDelete, features.LooseUploads, features.MinPartSize = true, true, 5<<20
		for _, test := range []string{
			"Get/holds its conditions", "Put/does not update what is missing", "Multipart/holds Update when it completes",
			"MultipartStore/lists uploads and parts",
		} {
			features.Excused[test] = "MinIO differs from Amazon here, and serves all the same"
		}
	case "gs":
		features.NoTags = true
	case "az":
		features.NoBackslash = true
	}
	return features
}

func removeAll(ctx context.Context, store objectstore.Store) error {
	var paths []objectstore.Path
	for meta, err := range store.List(ctx, nil) {
		if err != nil {
			return err
		}
		paths = append(paths, meta.Path)
	}
	var errs []error
	for _, err := range objectstore.DeleteAll(ctx, store, slices.Values(paths)) {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// abortUploads ends the unfinished uploads of a store, whose parts no listing of objects shows.
func abortUploads(ctx context.Context, store objectstore.Store) error {
	uploads, ok := store.(objectstore.MultipartStore)
	if !ok {
		return nil
	}
	for upload, err := range uploads.ListMultiparts(ctx, "") {
		if err == nil {
			err = uploads.AbortMultipart(ctx, upload.Path, upload.ID)
		}
		if err != nil && !errors.Is(err, objectstore.ErrUnsupported) {
			return err
		}
	}
	return nil
}

// runLiveDatabase lets two machines race for one counter and store a large file. After an erase and a gc, a clone must
// have all that is left.
func runLiveDatabase(t *testing.T, store objectstore.Store) {
	t.Helper()
	const increments = 10
	ctx, dir, large := t.Context(), t.TempDir(), noise.Bytes(1, 6<<20)
	var machines []*bucketdb.DB
	for _, name := range []string{"one", "two"} {
		db, err := bucketdb.Open(ctx, store, filepath.Join(dir, name), &bucketdb.LiveOptions{Database: withTree()})
		kit.Must(t, err)
		t.Cleanup(func() { kit.Must(t, db.Close()) })
		machines = append(machines, db)
	}
	var racing sync.WaitGroup
	for _, db := range machines {
		racing.Go(func() {
			for range increments {
				_, err := db.Tree().Atomically(countUp)
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	racing.Wait()
	_, errLarge := machines[0].Tree().WriteFile("large", large, nil)
	_, errSecret := machines[1].Tree().WriteFile("secret", noise.Bytes(2, 100<<10), nil)
	_, errErase := machines[0].Erase(ctx, "secret", nil)
	_, errGC := bucketdb.GC(ctx, store, &bucketdb.GCOptions{Grace: -1})
	report, errCheck := bucketdb.Check(ctx, store, &bucketdb.CheckOptions{Read: true})
	_, errClone := bucketdb.Clone(ctx, store, filepath.Join(dir, "clone"), nil)
	kit.Must(t, errLarge, errSecret, errErase, errGC, errCheck, errClone)
	kit.Must(t, report.Problems...)

	clone, err := stardust.Open(filepath.Join(dir, "clone"), withTree())
	kit.Must(t, err)
	defer clone.Close()
	counter, errCounter := clone.Tree().ReadFile("counter")
	content, errContent := clone.Tree().ReadFile("large")
	kit.Must(t, errCounter, errContent)
	if string(counter) != strconv.Itoa(increments*len(machines)) {
		t.Errorf("%d acknowledged increments have counted to %s", increments*len(machines), counter)
	}
	if !bytes.Equal(content, large) {
		t.Error("the large file has other content")
	}
	_, err = nodes.Resolve(clone.Tree(), "secret")
	if !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("the erased file: %v", err)
	}
}

func withTree() *stardust.Options {
	return &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}}
}

func countUp(b *stardust.Batch) error {
	text, err := b.ReadFile("counter")
	if err != nil && !errors.Is(err, stardust.StatusNotFound) {
		return err
	}
	count, _ := strconv.Atoi(string(text)) // a missing file counts as zero
	return b.WriteFile("counter", []byte(strconv.Itoa(count+1)), nil)
}
