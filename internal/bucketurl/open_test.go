package bucketurl

import (
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/base/fileurl"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/azure"
	"github.com/stardustdb/stardust/objectstore/file"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// newBucket gives the test an empty cache, and returns a directory that does not exist yet, with its URL.
func newBucket(t *testing.T) (dir, url string) {
	need.SlowUnderWine(t)
	caches := t.TempDir()
	for _, name := range []string{"XDG_CACHE_HOME", "HOME", "LocalAppData"} {
		t.Setenv(name, caches)
	}
	dir = filepath.Join(need.FastDir(t), "bucket")
	return dir, fileurl.Of(dir, "").String()
}

func optionsWith(keys *stardust.Encryption, create bool) *Options {
	return &Options{Create: create, OnDemand: true, Database: stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}, Encryption: keys}}
}

func mustOpen(t *testing.T, url string, o *Options) *DB {
	t.Helper()
	db, err := Open(t.Context(), url, o)
	kit.Must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func newIdentity(t *testing.T) *age.X25519Identity {
	identity, err := age.GenerateX25519Identity()
	kit.Must(t, err)
	return identity
}

func TestOnlyCreateMakesADatabase(t *testing.T) {
	dir, url := newBucket(t)
	kit.Must(t, os.Mkdir(dir, 0o700))
	if _, err := Open(t.Context(), url, optionsWith(nil, false)); !errors.Is(err, bucketdb.ErrNoDatabase) {
		t.Errorf("without Create: %v", err)
	}
	if _, err := os.Stat(filepath.Join(dir, GenesisName)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a database was made: %v", err)
	}
}

func TestAForgetDoesNotKeepTheRevisionAtWhichTheURLWasOpened(t *testing.T) {
	_, url := newBucket(t)
	first := mustOpen(t, url, optionsWith(nil, true))
	old, err := first.Tree().WriteFile("/a", []byte("old"), nil)
	kit.Must(t, err, first.Close())

	db := mustOpen(t, url, optionsWith(nil, false))
	kit.Must(t, kit.ErrorOf(db.Tree().WriteFile("/a", []byte("new"), nil)))
	kit.Must(t, kit.ErrorOf(db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})))
	if _, err := db.AsOf(old.Revision); !status.HasCode(err, stardust.CodeForgotten) {
		t.Errorf("revision %d: %v", old.Revision, err)
	}
}

func TestSimultaneousCreatorsGetOneDatabase(t *testing.T) {
	for name, keys := range map[string]*stardust.Encryption{"plain": nil, "encrypted": {Identities: []string{newIdentity(t).String()}}} {
		t.Run(name, func(t *testing.T) {
			dir, url := newBucket(t)
			kit.Must(t, os.Mkdir(dir, 0o700))
			failures := make([]error, 4)
			var creators sync.WaitGroup
			for i := range failures {
				creators.Go(func() {
					db, err := Open(t.Context(), url, optionsWith(keys, true))
					if err == nil {
						err = errors.Join(kit.ErrorOf(db.Tree().WriteFile(fmt.Sprint(i), nil, nil)), db.Close())
					}
					failures[i] = err
				})
			}
			creators.Wait()
			kit.Must(t, failures...)
			info, err := mustOpen(t, url, optionsWith(keys, false)).Info()
			if err != nil || info.Files != int64(len(failures)) {
				t.Errorf("%+v, %v", info, err)
			}
		})
	}
}

func TestKeysAreThoseOfTheBucket(t *testing.T) {
	_, url := newBucket(t)
	first, second := newIdentity(t), newIdentity(t)
	opening := func(identity *age.X25519Identity) *Options {
		return optionsWith(&stardust.Encryption{Identities: []string{identity.String()}}, false)
	}
	keys := mustOpen(t, url, optionsWith(&stardust.Encryption{Recipients: []string{first.Recipient().String()}}, true)).Keyring(t.Context())
	kit.Must(t, kit.ErrorOf(keys.AddRecipient(second.Recipient().String())), keys.RemoveKey(1))
	if _, err := Open(t.Context(), url, opening(first)); !status.HasCode(err, stardust.CodeWrongKey) {
		t.Errorf("the removed key, which the cache's replica still has: %v", err)
	}
	reading := opening(second)
	reading.Database.ReadOnly = true
	if _, err := mustOpen(t, url, reading).Keyring(t.Context()).AddPassphrase("another", ""); !status.HasCode(err, stardust.CodeReadOnly) {
		t.Errorf("a reader adds a key: %v", err)
	}
}

func TestAPlainDatabaseDoesNotTakeThePlaceOfAnEncryptedOne(t *testing.T) {
	dir, url := newBucket(t)
	kit.Must(t, mustOpen(t, url, optionsWith(&stardust.Encryption{Identities: []string{newIdentity(t).String()}}, true)).Close(), os.RemoveAll(dir))
	if _, err := Open(t.Context(), url, optionsWith(nil, true)); !errors.Is(err, bucketdb.ErrWasEncrypted) {
		t.Error(err)
	}
}

func TestGarbageIsCollectedOnlyAfterADay(t *testing.T) {
	dir, url := newBucket(t)
	db := mustOpen(t, url, optionsWith(nil, true))
	for seed := range uint64(2) {
		kit.Must(t, kit.ErrorOf(db.Tree().WriteFile("file", noise.Bytes(seed, 100_000), nil)))
	}
	kit.Must(t, kit.ErrorOf(db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})))
	if report, err := db.CollectGarbage(t.Context()); err != nil || report.Spared != 1 {
		t.Fatalf("at once: %+v, %v", report, err)
	}
	kit.Must(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Chtimes(path, time.Time{}, time.Now().Add(-25*time.Hour)))
	}))
	if report, err := db.CollectGarbage(t.Context()); err != nil || report.Bytes < 100_000 {
		t.Errorf("after a day: %+v, %v", report, err)
	}
}

func TestAMachineCollectsOnceADay(t *testing.T) {
	cache, now := &bucketdb.Cache{Dir: t.TempDir(), URL: "s3://b/db"}, time.Now()
	for _, c := range []struct {
		after time.Duration
		want  bool
	}{{0, true}, {23 * time.Hour, false}, {25 * time.Hour, true}, {26 * time.Hour, false}} {
		if got := claimCollection(cache, now.Add(c.after)); got != c.want {
			t.Errorf("after %v: %v", c.after, got)
		}
	}
}

func storageOf(t *testing.T, text string) (options StorageOptions) {
	kit.Must(t, json.Unmarshal([]byte(text), &options))
	return options
}

func TestAWrongStorageOptionIsNamedWithoutItsValue(t *testing.T) {
	for _, c := range []struct{ scheme, options, named string }{
		{"s3", `{"secert": "4711"}`, `"secert" is unknown`},
		{"s3", `{"key": "k", "secret": 4711}`, `"secret" must be text`},
		{"s3", `{"anon": "4711"}`, `"anon" must be true or false`},
		{"s3", `{"secret": "4711", "key": null}`, "go together"},
		{"s3", `{"token": "4711"}`, "needs both"},
		{"s3", `{"client_kwargs": {"aws_secret_access_key": "4711"}}`, "client_kwargs.aws_secret_access_key"},
		{"s3", `{"client_kwargs": {"verify": 4711}}`, `"verify" must be`},
		{"s3", `{"s3_additional_kwargs": {"SSECustomerKey": "4711"}}`, "s3_additional_kwargs.SSECustomerKey"},
		{"gs", `{"key": "4711"}`, `"key" is unknown`},
		{"gs", `{"token": "4711"}`, `"token" is neither`},
		{"az", `{"connection_string": "AccountKey=4711"}`, "AccountName"},
		{"file", `{"key": "4711"}`, "takes none"},
	} {
		url := c.scheme + "://bucket?endpoint=http://127.0.0.1:1"
		if c.scheme == "file" {
			url = fileurl.Of(t.TempDir(), "").String()
		}
		_, _, err := Access{Storage: storageOf(t, c.options)}.OpenPrefix(t.Context(), url, file.Options{})
		if !IsMistake(err) || !strings.Contains(err.Error(), c.named) || strings.Contains(strings.ReplaceAll(err.Error(), url, ""), "4711") {
			t.Errorf("%s: %v", c.options, err)
		}
	}
}

func TestAConnectionStringOfAzureIsTakenApart(t *testing.T) {
	var got azure.Options
	options := `{"connection_string": "DefaultEndpointsProtocol=https;AccountName=lab;AccountKey=a2V5==;EndpointSuffix=core.example"}`
	kit.Must(t, storageOf(t, options).applyToAzure(&got))
	if got.Account != "lab" || got.Key != "a2V5==" || got.Endpoint != "https://lab.blob.core.example" {
		t.Errorf("%+v", got)
	}
}

func TestGooglesTokenMayBeAnObjectOrAFile(t *testing.T) {
	endpoint := kit.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/token" {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"access_token": "granted", "expires_in": 3600}`)
		} else if r.Header.Get("Authorization") != "Bearer granted" {
			http.Error(w, "who?", http.StatusForbidden)
		}
	}))
	credentials := `{"type": "authorized_user", "client_id": "c", "client_secret": "s3cret", "refresh_token": "r3fresh", "token_uri": "` + endpoint + `/token"}`
	path := filepath.Join(t.TempDir(), "credentials.json")
	kit.Must(t, os.WriteFile(path, []byte(credentials), 0o600))
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", path+".missing") // a search for default credentials would end there
	for _, token := range []string{credentials, fmt.Sprintf("%q", path)} {
		access := Access{Storage: storageOf(t, `{"project": "lab", "endpoint_url": "`+endpoint+`", "token": `+token+`}`)}
		store, end, err := access.OpenPrefix(t.Context(), "gs://bucket/db", file.Options{})
		kit.Must(t, err)
		kit.Must(t, store.Delete(t.Context(), "object"), end())
	}
}

func TestStorageOptionsChooseCertificatesAndAKMSKey(t *testing.T) {
	var key atomic.Value
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key.Store(r.Header.Get("X-Amz-Server-Side-Encryption") + " " + r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"))
		w.Header().Set("ETag", `"1"`)
	}))
	defer server.Close()
	certificate := filepath.Join(t.TempDir(), "ca.pem")
	kit.Must(t, os.WriteFile(certificate, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	for verify, isAccepted := range map[string]bool{"true": false, "false": true, strconv.Quote(certificate): true} {
		options := s3.Options{Bucket: "bucket", Endpoint: server.URL, Anonymous: true}
		given := `{"client_kwargs": {"verify": ` + verify + `}, "s3_additional_kwargs": {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "ours"}}`
		kit.Must(t, storageOf(t, given).applyToS3(&options))
		store, err := s3.New(t.Context(), options)
		kit.Must(t, err)
		key.Store("")
		if _, err := store.Put(t.Context(), "object", objectstore.Bytes(nil), nil); (key.Load() == "aws:kms ours") != isAccepted {
			t.Errorf("with verify %s, the server got %q: %v", verify, key.Load(), err)
		}
	}
}
