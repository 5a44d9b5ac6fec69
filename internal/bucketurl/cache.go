package bucketurl

import (
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/bucketdb"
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

// ReplicasDir returns the directory with the replicas of all URLs. It is empty if the user has no cache.
func ReplicasDir() string { return userCache("replicas") }

// KnownDir returns the user's directory for [Access.KnownDir]. It is empty if the user has no cache.
func KnownDir() string { return userCache("databases") }

// CacheOf returns what this machine remembers of the bucket at a URL, whose store is given. Without a directory for caches,
// that is nothing.
func CacheOf(rawURL string, store objectstore.Store) *bucketdb.Cache {
	dir := ReplicasDir()
	url, err := Absolute(rawURL)
	if err != nil {
		dir = ""
	}
	return &bucketdb.Cache{Dir: dir, URL: url, Endpoint: bucketdb.EndpointOf(store)}
}
