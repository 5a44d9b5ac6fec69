package bucketurl

import (
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/objectstore"
)

// userCache returns a directory of Stardust's in the user's cache, or the empty string if the user has none.
func userCache(name string) string {
	caches, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return filepath.Join(caches, "stardust", name)
}

// ReplicasDir returns the directory with the replicas of all URLs, as [bucketdb.Cache] chooses it.
func ReplicasDir() string {
	if dir := userCache("replicas"); dir != "" && system.IsLocalDisk(dir) {
		return dir
	}
	return filepath.Join(system.UserTempDir(), "replicas")
}

// KnownDir returns the user's directory for [Access.KnownDir]. It is empty if the user has no cache.
func KnownDir() string { return userCache("databases") }

// CacheOf returns what this machine remembers of the bucket at a URL, whose store is given. A user without a directory for
// caches gets one in the temporary directory.
func CacheOf(rawURL string, store objectstore.Store) *bucketdb.Cache {
	dir := userCache("replicas")
	if dir == "" {
		if _, err := system.MakeUserTempDir(); err == nil {
			dir = ReplicasDir()
		}
	}
	url, err := Absolute(rawURL)
	if err != nil {
		dir = ""
	}
	return &bucketdb.Cache{Dir: dir, URL: url, Endpoint: bucketdb.EndpointOf(store)}
}
