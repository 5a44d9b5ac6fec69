package open

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/objectstore"
)

// ReplicasDir returns the directory with the replicas of all URLs.
func ReplicasDir() (string, error) {
	caches, err := os.UserCacheDir()
	return filepath.Join(caches, "stardust", "replicas"), err
}

var errCacheGone = errors.New("the cache was deleted while this command used it; what it had committed is in the bucket, so run it again for the rest")

// fullCache says what to do about a cache without room.
func fullCache(err error) error {
	dir, _ := ReplicasDir() // without one, the error names the temporary directory
	return fmt.Errorf("the cache in %s is full; make room there, or name another with XDG_CACHE_HOME: %s", ui.Quote(dir), ui.Explain(err))
}

// isFull reports whether a local disk is full, other than that of a store.
func isFull(err error) bool {
	full := status.HasCause(err, stardust.CodeNoSpace) || system.IsFull(err)
	return full && !errors.Is(err, objectstore.ErrNoSpace)
}

func hasCode(err error, code string) bool {
	e, ok := errors.AsType[*stardust.Error](err)
	return ok && e.Code == code
}

// Cache returns what this machine remembers of a bucket, whose store is given. Without a directory for caches, that is nothing.
func (p Remote) Cache(store objectstore.Store) *bucketdb.Cache {
	dir, errDir := ReplicasDir()
	url, errURL := p.Absolute()
	if errDir != nil || errURL != nil {
		dir = ""
	}
	return &bucketdb.Cache{Dir: dir, URL: url, Endpoint: bucketdb.EndpointOf(store)}
}

// WithChoices adds to an error of lost commits what the owner can do. It returns any other as it is.
func (p Remote) WithChoices(err error) error {
	if !errors.Is(err, bucketdb.ErrLostCommits) {
		return err
	}
	return fmt.Errorf("%w. %s", err, ui.LostChoices(ui.ShellWord(Redacted(p.Text))))
}
