package server_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/gateway/server"
)

// line is a request: its method, path and body, and then headers with their values. "DIR" stands for
// a directory that has the file "f" and the empty directory "empty", and "ETAG" for that file's ETag.
type line []string

func (l line) succeeds(w *world, fill *strings.Replacer) bool {
	words := []string{}
	for _, word := range l {
		words = append(words, fill.Replace(word))
	}
	resp, text := w.do(words[0], words[1], words[2], words[3:]...)
	if resp.StatusCode >= http.StatusInternalServerError {
		w.t.Errorf("%s: %d %s", words, resp.StatusCode, text)
	}
	return resp.StatusCode < http.StatusMultipleChoices
}

func post(route, body string) line {
	return line{"POST", route, body, "Content-Type", "application/json"}
}

func TestOfTwoRequestsThatExcludeEachOtherOneFails(t *testing.T) {
	fill := line{"PUT", "/dav/DIR/empty/new", "new"}
	overwrite := line{"PUT", "/dav/DIR/f", "second", "If-Match", "ETAG"}
	create := line{"PUT", "/v1/files/DIR/new", "new", "If-None-Match", "*"}
	for name, pair := range map[string][2]line{
		"remove":        {fill, post("/v1/remove", `{"paths":["/DIR/empty"]}`)},
		"DELETE":        {fill, {"DELETE", "/v1/files/DIR/empty", ""}},
		"move":          {create, post("/v1/move", `{"from":"/DIR/f","to":"/DIR/new"}`)},
		"copy":          {create, post("/v1/copy", `{"from":"/DIR/f","to":"/DIR/new"}`)},
		"move-into":     {{"DELETE", "/v1/files/DIR/f", ""}, post("/v1/move-into", `{"paths":["/DIR/f"],"into":"/DIR/empty"}`)},
		"PUT":           {overwrite, {"PUT", "/v1/files/DIR/f", "third", "If-Match", "ETAG"}},
		"WebDAV DELETE": {overwrite, {"DELETE", "/dav/DIR/f", "", "If-Match", "ETAG"}},
		"WebDAV MOVE":   {overwrite, {"MOVE", "/dav/DIR/f", "", "If-Match", "ETAG", "Destination", "/dav/DIR/g"}},
		"WebDAV COPY":   {create, {"COPY", "/dav/DIR/f", "", "Overwrite", "F", "Destination", "/dav/DIR/new"}},
		"WebDAV MKCOL":  {{"MKCOL", "/dav/DIR/new", ""}, {"MKCOL", "/dav/DIR/new", ""}},
	} {
		t.Run(name, func(t *testing.T) {
			w := run(t, true, server.Options{}, server.ServerOptions{})
			for try := range 20 {
				race(w, try, pair)
			}
		})
	}
}

// race sends both requests, one of them a little later than the other.
func race(w *world, try int, pair [2]line) {
	dir := fmt.Sprint("d", try)
	w.do("PUT", "/v1/directories/"+dir+"/empty", "")
	first, _ := w.do("PUT", "/v1/files/"+dir+"/f", "first")
	fill := strings.NewReplacer("DIR", dir, "ETAG", first.Header.Get("ETag"))
	var succeeded [2]bool
	var requests sync.WaitGroup
	for i, request := range pair {
		requests.Go(func() {
			if i == try%2 {
				_ = clock.Sleep(w.t.Context(), time.Duration(try)*50*time.Microsecond)
			}
			succeeded[i] = request.succeeds(w, fill)
		})
	}
	requests.Wait()
	if succeeded[0] == succeeded[1] {
		w.t.Errorf("try %d: they have succeeded: %v", try, succeeded)
	}
}
