package sidecar

import (
	"crypto/md5"
	"encoding/base64"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

// afterOutage is withStaleCopy, whose copy has answered a HEAD and a GET in an outage.
func afterOutage(t *testing.T, overS3 bool, now string) *party {
	t.Helper()
	var down atomic.Bool
	store := storetest.Faulty(memory.New(nil), storetest.FaultyOptions{Script: func(string, objectstore.Path) (f storetest.Fault) {
		if down.Load() {
			f.Before = errDown
		}
		return f
	}})
	client := withStaleCopyOf(t, store, overS3, now)
	down.Store(true)
	client.must("HEAD", "from", "", "")
	client.must("GET", "from", "", "")
	down.Store(false)
	return client
}

func TestAMoveOutAcrossAnOutageKeepsANewerVersion(t *testing.T) {
	const batch = "<Delete><Object><Key>from</Key></Object></Delete>"
	sum := md5.Sum([]byte(batch))
	for _, overS3 := range []bool{true, false} {
		for _, r := range [][4]string{{"DELETE", "from"}, {"POST", "", "delete", batch}} {
			client := afterOutage(t, overS3, "newer")
			client.must("GET", "", "list-type=2", "") // which does not disarm the guard
			client.must("GET", "", "delimiter=%2F&list-type=2", "")
			got := client.do(r[0], r[1], r[2], r[3], "Content-Md5", base64.StdEncoding.EncodeToString(sum[:]))
			if got.text("Code") != "PreconditionFailed" || !strings.Contains(got.body, "outage") {
				t.Errorf("over S3 %v, %s: got %d %s", overS3, r[0], got.status, got.body)
			}
			if client.do("GET", "from", "", "").body != "newer" {
				t.Errorf("over S3 %v, %s: the second attempt does not read the newer version", overS3, r[0])
			}
			client.must("DELETE", "from", "", "")
		}
	}
}

func TestSafeDeletesPassAfterAnOutage(t *testing.T) {
	for _, overS3 := range []bool{true, false} {
		afterOutage(t, overS3, "").must("DELETE", "from", "", "")
		for name, between := range map[string]func(*party){
			"a HEAD":    func(p *party) { p.must("HEAD", "from", "", "") },
			"a PUT":     func(p *party) { p.must("PUT", "from", "", "own") },
			"a refusal": func(p *party) { p.do("DELETE", "from", "", "") },
			"a copy": func(p *party) {
				p.must("PUT", "other", "", "own")
				p.must("PUT", "from", "", "", "X-Amz-Copy-Source", "mirror/other")
			},
		} {
			client := afterOutage(t, overS3, "newer")
			between(client)
			got := client.do("DELETE", "from", "", "")
			if got.status != http.StatusNoContent {
				t.Errorf("over S3 %v, after %s: got %d", overS3, name, got.status)
			}
		}
	}
}

func TestADeleteIsRefusedOnlyForARecentAnswerThatWasStale(t *testing.T) {
	inScene(t, func(s *scene) {
		want := func(method, key string, status int) {
			s.Helper()
			got := s.call(method, "/mirror/"+key, nil, nil)
			if got.status != status {
				s.Errorf("%s %s: got %d, want %d", method, key, got.status, status)
			}
		}
		keys := []string{"same", "recent", "expired"}
		for _, key := range keys {
			s.write(key, 10)
		}
		s.startKeepingAll()
		s.write("recent", 20)
		s.write("expired", 20)
		s.fail("", errDown)
		for _, key := range keys {
			want("HEAD", key, http.StatusOK)
		}
		want("DELETE", "recent", http.StatusInternalServerError)
		s.fail("", nil)
		pass(unconfirmedLifetime / 2) // scans replace the copies
		want("DELETE", "same", http.StatusNoContent)
		want("DELETE", "recent", http.StatusPreconditionFailed)
		pass(unconfirmedLifetime)
		want("DELETE", "expired", http.StatusNoContent)
	})
}
