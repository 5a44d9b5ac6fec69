package sidecar

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/mirror"
)

// startWithImmutableData starts a sidecar with copies of data/a and data/b, which are immutable, and of ten logs.
func (s *scene) startWithImmutableData() {
	s.given.Immutable = []string{"data/*"}
	s.keep(&mirror.KeepAll{WithoutWarming: true}, nil)
	s.start()
	s.put("data/a", []byte("a"))
	s.put("data/b", []byte("b"))
	for i := range 10 {
		s.put(fmt.Sprint("log/", i), []byte("old"))
	}
}

func (s *scene) scan() {
	_, err := s.Mirror().Scan(s.Context())
	kit.Must(s, err)
}

func TestAnOverwrittenImmutableNameIsReported(t *testing.T) {
	for name, overwrite := range map[string]func(s *scene){
		"another client": func(s *scene) { s.write("data/a", 100) },
		"a PUT":          func(s *scene) { s.put("data/a", []byte("new")) },
		"an upload":      func(s *scene) { s.upload("data/a", 1, []byte("new")) },
		"a copy":         func(s *scene) { s.copy("data/b", "data/a", "a/b") },
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(s *scene) {
				s.overS3()
				s.startWithImmutableData()
				for i := range 10 { // these use up the warning for ordinary overwrites
					s.write(fmt.Sprint("log/", i), 100)
					s.read(fmt.Sprint("log/", i))
				}
				overwrite(s)
				s.scan()
				s.read("data/a")
				for page, want := range map[string]string{
					"/metrics":     "\nstardust_mirror_immutable_overwrites_total 1\n",
					"/status":      "An immutable name was overwritten: data/a",
					"/status.json": `"lastImmutableOverwrite": "data/a"`,
				} {
					if !strings.Contains(s.call(http.MethodGet, page, nil, nil).body, want) {
						t.Errorf("%s lacks %q", page, want)
					}
				}
				if !strings.Contains(s.log.String(), "an immutable name was overwritten") {
					t.Errorf("the log has no error:\n%s", s.log.String())
				}
			})
		})
	}
}

func TestStatusCountsImmutableCopiesAndDeletesBreakNoPromise(t *testing.T) {
	inScene(t, func(s *scene) {
		s.startWithImmutableData()
		want := func(count int) {
			t.Helper()
			pass(time.Second)
			page := s.call(http.MethodGet, "/status", nil, nil).body
			if !strings.Contains(page, fmt.Sprintf(`id="immutable">%d<`, count)) || s.Status().Counters.ImmutableOverwrites != 0 {
				t.Errorf("want %d copies: %+v", count, s.Status())
			}
		}
		want(2)
		s.crash()
		want(2)
		s.wantStatus(http.StatusNoContent, request{method: http.MethodDelete, key: "data/a"})
		want(1)
		kit.Must(t, s.bucket.Delete(s.Context(), "data/b"))
		s.scan()
		want(0)
	})
}
