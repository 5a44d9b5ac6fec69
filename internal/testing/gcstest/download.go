package gcstest

import (
	"io"
	"net/http"
	"strings"
)

// xmlHost is the host name under which the emulator has the XML API.
const xmlHost = "storage.invalid"

func isXMLDownload(r *http.Request) bool {
	return r.Method == http.MethodGet && !strings.HasPrefix(r.URL.EscapedPath(), "/storage/v1/")
}

// asXMLDownload adds what the emulator's XML API lacks: error documents, the condition on the generation, a default
// cache rule, and a header for each hash.
func asXMLDownload(answer *http.Response) {
	wanted := answer.Request.Header.Get("X-Goog-If-Generation-Match")
	switch {
	case answer.StatusCode == http.StatusNotFound:
		refuseInXML(answer, http.StatusNotFound, "NoSuchKey")
	case wanted != "" && wanted != answer.Header.Get("X-Goog-Generation"):
		refuseInXML(answer, http.StatusPreconditionFailed, "PreconditionFailed")
	default:
		answer.Header["X-Goog-Hash"] = strings.Split(answer.Header.Get("X-Goog-Hash"), ",")
	}
	if answer.Header.Get("Cache-Control") == "" {
		answer.Header.Set("Cache-Control", "private, max-age=0")
	}
}

func refuseInXML(answer *http.Response, status int, code string) {
	_ = answer.Body.Close()
	document := "<?xml version='1.0' encoding='UTF-8'?><Error><Code>" + code + "</Code></Error>"
	answer.StatusCode, answer.Header = status, http.Header{"Content-Type": {"application/xml; charset=UTF-8"}}
	answer.Body, answer.ContentLength = io.NopCloser(strings.NewReader(document)), int64(len(document))
}

// asDownloadOfTheService gives a download the headers that the service sends. The emulator sends the object's
// attributes in the JSON API too, which the service does only in its XML API.
func asDownloadOfTheService(answer *http.Response) error {
	if isXMLDownload(answer.Request) {
		asXMLDownload(answer)
		return nil
	}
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
