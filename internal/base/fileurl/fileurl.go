// Package fileurl converts between local paths and file: URLs. On Windows, C:\dir is file:///C:/dir,
// and \\server\share is file:////server/share (RFC 8089, appendix E).
package fileurl

import (
	"net/url"
	"path/filepath"
	"strings"
)

// IsPath reports whether a text is plainly a local path: it begins with a separator or a drive, or
// its first name is one or two dots.
func IsPath(text string) bool {
	first, _, _ := strings.Cut(filepath.ToSlash(text), "/")
	return text != "" && (first == "" || first == "." || first == ".." || hasDrive(text))
}

// Slashed returns a file: URL with slashes where a user of Windows has typed backslashes, as in
// file://C:\dir. It leaves any other text as it is.
func Slashed(text string) string {
	if !strings.HasPrefix(strings.ToLower(text), "file:") {
		return text
	}
	end := strings.IndexByte(text+"?", '?')
	return filepath.ToSlash(text[:end]) + text[end:]
}

// Of returns the URL of an absolute path, with a query that may be empty.
func Of(path, query string) *url.URL {
	if hasDrive(path) {
		path = "/" + path
	}
	return &url.URL{Scheme: "file", Path: filepath.ToSlash(path), RawQuery: query}
}

// IsLocal reports whether a file: URL names no other host. A drive may stand in the host's place.
func IsLocal(u *url.URL) bool { return u.Host == "" || u.Host == "localhost" || hasDrive(u.Host) }

// Path returns the local path of a file: URL. It is empty for the relative form, file:dir.
func Path(u *url.URL) string {
	path := u.Path
	switch {
	case hasDrive(u.Host):
		path = u.Host + path
	case strings.HasPrefix(path, "/") && hasDrive(path[1:]):
		path = path[1:]
	}
	return filepath.FromSlash(path)
}

func hasDrive(path string) bool {
	volume := filepath.VolumeName(path)
	return len(volume) == len("C:") && volume[1] == ':'
}
