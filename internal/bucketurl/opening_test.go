package bucketurl

import (
	"errors"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/s3test"
)

func writeAndClose(t *testing.T, url string, o *Options, path string) {
	t.Helper()
	db := mustOpen(t, url, o)
	kit.Must(t, kit.ErrorOf(db.Tree().WriteFile(path, nil, nil)), db.Close())
}

func TestASecondOpenAsksForTheLogBeforeTheGenesisHasArrived(t *testing.T) {
	newBucket(t)
	server := s3test.Start(t, nil)
	server.Bucket(t, "lab")
	var isWarm atomic.Bool
	askedForLog := make(chan struct{})
	noteLog, next := sync.OnceFunc(func() { close(askedForLog) }), kit.Forward(server.Endpoint)
	t.Setenv("AWS_ENDPOINT_URL", kit.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !isWarm.Load():
		case strings.Contains(r.URL.Path, "/log/"):
			noteLog()
		case strings.HasSuffix(r.URL.Path, GenesisName):
			select {
			case <-askedForLog:
			case <-time.After(30 * time.Second):
				t.Error("the open waits for the genesis object")
			}
		}
		next.ServeHTTP(w, r)
	})))
	t.Setenv("AWS_ACCESS_KEY_ID", s3test.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s3test.SecretKey)
	t.Setenv("AWS_REGION", s3test.Region)
	writeAndClose(t, "s3://lab/store", optionsWith(nil, true), "/a")

	isWarm.Store(true)
	kit.Must(t, kit.ErrorOf(mustOpen(t, "s3://lab/store", optionsWith(nil, false)).Tree().Stat("/a")))
}

func TestASecondOpenNoticesThatTheDatabaseIsGoneOrAnother(t *testing.T) {
	keys := &stardust.Encryption{Identities: []string{newIdentity(t).String()}}
	// replaced opens a URL once, and then puts another machine's database there, if options are given.
	replaced := func(t *testing.T, options *Options) (url string) {
		otherDir, otherURL := newBucket(t)
		kit.Must(t, os.Mkdir(otherDir, 0o700))
		if options != nil {
			writeAndClose(t, otherURL, options, "/new")
		}
		dir, url := newBucket(t)
		writeAndClose(t, url, optionsWith(nil, true), "/old")
		kit.Must(t, os.RemoveAll(dir), os.Rename(otherDir, dir))
		return url
	}
	wantNew := func(t *testing.T, db *DB) {
		kit.Must(t, kit.ErrorOf(db.Tree().Stat("/new")))
		if _, err := fs.Stat(db.Tree().FS(), "old"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the earlier database's file: %v", err)
		}
	}
	t.Run("gone", func(t *testing.T) {
		if _, err := Open(t.Context(), replaced(t, nil), optionsWith(nil, false)); !errors.Is(err, bucketdb.ErrNoDatabase) {
			t.Error(err)
		}
	})
	t.Run("another", func(t *testing.T) {
		wantNew(t, mustOpen(t, replaced(t, optionsWith(nil, true)), optionsWith(nil, false)))
	})
	t.Run("encrypted, with its key", func(t *testing.T) {
		wantNew(t, mustOpen(t, replaced(t, optionsWith(keys, true)), optionsWith(keys, false)))
	})
	t.Run("encrypted, without its key", func(t *testing.T) {
		if _, err := Open(t.Context(), replaced(t, optionsWith(keys, true)), optionsWith(nil, false)); !status.HasCode(err, stardust.CodeKeyRequired) {
			t.Error(err)
		}
	})
}
