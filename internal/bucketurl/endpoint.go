package bucketurl

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/base/fileurl"
)

// A database file stores its bucket's URL, which can name any endpoint, and a request carries the credentials of
// whoever reads the file. So the user's cache has an empty record for each endpoint that the user has named, and
// a URL from a file needs such a record.

// IsNamed reports whether a URL that a database file has stored may be opened: its endpoint is the usual one, or this user
// has named it before.
func (a Access) IsNamed(stored string) bool {
	record, isCustom := a.endpointRecord(stored)
	return !isCustom || exists(record)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// rememberEndpoint records the endpoint of a URL that is being opened, if the user has named that.
func (a Access) rememberEndpoint(text string) {
	record, _ := a.endpointRecord(text)
	unnamed, _ := a.endpointRecord(a.StoredURL)
	if record != "" && record != unnamed && !exists(record) && os.MkdirAll(a.KnownDir, 0o700) == nil {
		_ = os.WriteFile(record, nil, 0o600) // a cache that cannot be written must not fail the open
	}
}

// endpointRecord reports whether a URL says by itself where requests go, unlike one that leaves that to the cloud's
// SDK and the user's settings. If so, and if there is a cache, it returns the path of the endpoint's record.
func (a Access) endpointRecord(text string) (record string, isCustom bool) {
	u, err := url.Parse(fileurl.Slashed(text))
	if err != nil || fileurl.IsPath(text) || u.Scheme == "file" {
		return "", false // it reaches no server
	}
	// Any other parameter counts, so that a driver's new one is safe.
	parameters, malformed := url.ParseQuery(u.RawQuery)
	for _, name := range []string{"region", "path-style", "requester-pays"} {
		parameters.Del(name)
	}
	// These choose the credentials, so each choice needs its own record. Without an endpoint they need none.
	isCustom = malformed != nil
	for name := range parameters {
		isCustom = isCustom || name != "anonymous" && name != "profile" && name != "entra"
	}
	if !isCustom || a.KnownDir == "" {
		return "", isCustom
	}
	endpoint := parameters.Encode()
	if malformed != nil {
		endpoint = u.RawQuery
	}
	return filepath.Join(a.KnownDir, fmt.Sprintf("endpoint-%.16x", sha256.Sum256([]byte(u.Scheme+"?"+endpoint)))), true
}
