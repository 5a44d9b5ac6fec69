package webdav_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust/internal/gateway/webdav"
)

// tagOf returns the entity tag of a small file with a content.
func tagOf(content string) string { return fmt.Sprintf(`"%x"`, sha256.Sum256([]byte(content))) }

func TestNoMoveOrCopyLosesAnUpdateOfItsDestination(t *testing.T) {
	for _, method := range []string{"MOVE", "COPY"} {
		w := run(t, nil, nil)
		w.want(201, "PUT", "/tally", "")
		var acknowledged atomic.Int64
		var clients sync.WaitGroup
		for _, own := range []string{"/a", "/b", "/c", "/d"} {
			clients.Go(func() {
				for range 20 {
					_, old := w.do("GET", "/tally", "")
					w.do("PUT", own, old+"|")
					status, text := w.do(method, own, "", "Destination", "/tally", "If", "</tally> (["+tagOf(old)+"])")
					if status == 204 {
						acknowledged.Add(1)
					} else if status != 412 {
						t.Errorf("%s: %d %s", method, status, text)
					}
				}
			})
		}
		clients.Wait()
		got := int64(len(w.want(200, "GET", "/tally", "")))
		if got == 0 || got != acknowledged.Load() {
			t.Errorf("%s: %d updates were acknowledged, and %d count", method, acknowledged.Load(), got)
		}
	}
}

// meanwhile is an empty part of a body, which does something when it is read.
type meanwhile func()

func (m meanwhile) Read([]byte) (int, error) {
	m()
	return 0, io.EOF
}

func TestConditionsMeetWhatWasWrittenWhileTheBodyCame(t *testing.T) {
	for _, c := range []struct {
		header, value, written string
		status                 int
	}{
		{"If-None-Match", tagOf("theirs"), "/f", 412},
		{"If-None-Match", tagOf("something else"), "/f", 204},
		{"If", "(Not [" + tagOf("theirs") + "])", "/f", 412},
		{"If", "</other> ([" + tagOf("old") + "])", "/other", 412},
		{"If", "</other> ([" + tagOf("old") + "]) ([" + tagOf("theirs") + "])", "/other", 204},
		{"If", "</other> ([" + tagOf("old") + "])", "/f", 204},
	} {
		w := run(t, nil, nil)
		w.want(201, "PUT", "/f", "old")
		w.want(201, "PUT", "/other", "old")
		theirs := meanwhile(func() { w.want(204, "PUT", c.written, "theirs") })
		request := httptest.NewRequestWithContext(t.Context(), "PUT", "/f", io.MultiReader(theirs, strings.NewReader("mine")))
		request.Header.Set(c.header, c.value)
		answer := httptest.NewRecorder()
		webdav.New(w.db, nil).ServeHTTP(answer, request)
		stored := w.want(200, "GET", "/f", "") == "mine"
		if answer.Code != c.status || stored != (c.status == 204) {
			t.Errorf("%v: status %d, stored: %v", c, answer.Code, stored)
		}
	}
}

func TestTheCopyOfADirectoryMayMakeItsOwnConditionFalse(t *testing.T) {
	w := run(t, nil, nil)
	w.want(201, "MKCOL", "/d", "")
	w.want(201, "PUT", "/d/f", "inner")
	w.want(201, "PUT", "/to", "old")
	w.want(204, "COPY", "/d", "", "Destination", "/to", "If", "</to> (["+tagOf("old")+"])")
	w.want(200, "GET", "/to/f", "")
}
