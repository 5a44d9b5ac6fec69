package gcstest

import (
	"net/http"
	"strings"
)

// asDownloadOfTheService gives a download of the JSON API the headers that the service sends. The emulator sends
// the object's attributes there, which the service does only in its XML API.
func asDownloadOfTheService(answer *http.Response) error {
	if answer.Request.URL.Query().Get("alt") != "media" || answer.StatusCode/100 != 2 {
		return nil
	}
	for name := range answer.Header {
		if strings.HasPrefix(name, "X-Goog-Meta-") || name == "Last-Modified" || name == "Content-Language" {
			answer.Header.Del(name)
		}
	}
	answer.Header.Set("Content-Disposition", "attachment")
	answer.Header.Set("Cache-Control", "no-cache, no-store, max-age=0, must-revalidate")
	return nil
}
