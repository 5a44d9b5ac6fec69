package open

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/fileurl"
)

// A database file stores its bucket's URL, which can name any endpoint, and a request carries the credentials of
// whoever reads the file. So the user's cache has an empty record for each endpoint that the user has named, and
// a URL from a file needs such a record.

// CheckStoredURL refuses a URL that a database file has stored, unless this user has named its endpoint before.
func (o *Opener) CheckStoredURL(stored string) error {
	record, isCustom := o.endpointRecord(stored)
	if !isCustom {
		return nil
	}
	if _, err := os.Stat(record); err == nil {
		return nil
	}
	return fmt.Errorf("the file's bucket is at an endpoint that you have never named, and that would get your credentials; "+
		"if you trust it, give its URL, for example with --upstream, or run once: %s", ui.Command("store", "ls", Redacted(stored)))
}

// NoteStoredURL says that the command will open a file's URL without [Opener.CheckStoredURL], so that its
// endpoint does not come to count as named.
func (o *Opener) NoteStoredURL(stored string) { o.storedURL = stored }

// rememberEndpoint records the endpoint of a URL that is being opened, if the user has named that.
func (o *Opener) rememberEndpoint(text string) {
	record, _ := o.endpointRecord(text)
	unnamed, _ := o.endpointRecord(o.storedURL)
	if record != "" && record != unnamed && !Exists(record) && os.MkdirAll(o.KnownDir, 0o700) == nil {
		_ = os.WriteFile(record, nil, 0o600) // a cache that cannot be written must not fail the command
	}
}

// endpointRecord reports whether a URL says by itself where requests go, unlike one that leaves that to the cloud's
// SDK and the user's settings. If so, and if there is a cache, it returns the path of the endpoint's record.
func (o *Opener) endpointRecord(text string) (record string, isCustom bool) {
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
	if !isCustom || o.KnownDir == "" {
		return "", isCustom
	}
	endpoint := parameters.Encode()
	if malformed != nil {
		endpoint = u.RawQuery
	}
	return filepath.Join(o.KnownDir, fmt.Sprintf("endpoint-%.16x", sha256.Sum256([]byte(u.Scheme+"?"+endpoint)))), true
}
