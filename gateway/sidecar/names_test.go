package sidecar

import (
	"encoding/base64"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

func basicAuth(user, password string) http.Header {
	return http.Header{"Authorization": {"Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))}}
}

func TestThePagesShowNamesOnlyToAClientWithAKey(t *testing.T) {
	failure := errors.New("cannot read layoffs")
	for name, prepare := range map[string]func(s *scene){
		"a download that is retried": func(s *scene) {
			s.write("layoffs", 10)
			s.fail("layoffs", objectstore.Transient(failure, 0))
			all := &mirror.KeepAll{WithoutWarming: true}
			s.keep(all, all.Retention())
		},
		"an object that is refused": func(s *scene) {
			s.write("layoffs", 10)
			s.fail("layoffs", errors.Join(objectstore.ErrArchived, failure))
			all := &mirror.KeepAll{WithoutWarming: true}
			s.keep(all, all.Retention())
		},
		"one database": func(s *scene) {
			s.bucket.load(s.T, "a-small/db", "layoffs")
			s.given.Database.Root = new(objectstore.Path("layoffs"))
		},
		"many databases, of which one fails": func(s *scene) {
			s.bucket.load(s.T, "a-small/db", "layoffs")
			s.fail("layoffs/compacted", failure)
			s.given.Database.Root, s.given.Databases = nil, &slatedb.Selection{Roots: []string{"db", "layoffs"}}
		},
	} {
		inScene(t, func(s *scene) {
			s.given.Anonymous, s.given.Credentials = false, map[string]string{accessKey: secretKey}
			prepare(s)
			s.start()
			pass(time.Minute)
			for _, page := range []string{"/status", "/status.json", "/readyz", "/metrics"} {
				for _, header := range []http.Header{nil, basicAuth(accessKey, "wrong"), basicAuth("", "")} {
					got := s.call(http.MethodGet, page, header, nil)
					if got.status == 0 || strings.Contains(got.body, "layoffs") || page != "/metrics" && strings.Contains(got.body, s.bucket.String()) {
						s.Errorf("%s: %s with %v has names:\n%s", name, page, header, got.body)
					}
				}
			}
			if got := s.call(http.MethodGet, "/status.json", nil, nil); !strings.Contains(got.body, `"state": "`+s.Status().State) {
				s.Errorf("%s: the state is hidden:\n%s", name, got.body)
			}
			for _, page := range []string{"/status", "/status.json", "/status?names"} {
				if got := s.call(http.MethodGet, page, basicAuth(accessKey, secretKey), nil); !strings.Contains(got.body, "layoffs") {
					s.Errorf("%s: %s with the key has no names:\n%s", name, page, got.body)
				}
			}
		})
	}
}

func TestTheStatusPageLeadsABrowserToTheNames(t *testing.T) {
	inScene(t, func(s *scene) {
		s.given.Anonymous, s.given.Credentials = false, map[string]string{accessKey: secretKey}
		s.start()
		if got := s.call(http.MethodGet, "/status", nil, nil); !strings.Contains(got.body, `<a href="status?names">`) {
			s.Errorf("there is no link:\n%s", got.body)
		}
		answer := httptest.NewRecorder()
		s.ServeHTTP(answer, httptest.NewRequestWithContext(s.Context(), http.MethodGet, "/status?names", nil))
		if answer.Code != http.StatusUnauthorized || !strings.HasPrefix(answer.Header().Get("WWW-Authenticate"), "Basic ") {
			s.Errorf("%d, %v", answer.Code, answer.Header())
		}
	})
}

func TestAnAnonymousSidecarShowsNoNamesUnderAnotherHostName(t *testing.T) {
	inScene(t, func(s *scene) {
		s.start()
		for host, shown := range map[string]bool{"localhost": true, "127.0.0.1:9000": true, "rebound.example": false} {
			answer := httptest.NewRecorder()
			s.ServeHTTP(answer, httptest.NewRequestWithContext(s.Context(), http.MethodGet, "http://"+host+"/status.json", nil))
			if strings.Contains(answer.Body.String(), s.bucket.String()) != shown {
				s.Errorf("%s:\n%s", host, answer.Body)
			}
		}
	})
}
