package main

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func TestAPartialFileGetsCredentialsOnlyForANamedEndpoint(t *testing.T) {
	need.NoRace(t)
	p := newProgram(t)
	become := func() {
		home := t.TempDir()
		for _, name := range []string{"HOME", "XDG_CACHE_HOME", "LocalAppData"} {
			t.Setenv(name, home)
		}
	}
	become()
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", p.run("token add accounts key --s3"))
	p.run("mkdir cloud.db /bucket")
	p.serve("cloud.db")
	var requests atomic.Int64
	url := "s3://bucket/db?path-style=true&endpoint=" + kit.Proxy(t, p.url, func(*http.Request) { requests.Add(1) })
	p.feed(strings.Repeat("content ", 1000), "put db - /file")
	p.run("push db " + url)
	for _, file := range []string{"own.db", "received.db", "moved.db"} {
		p.run("clone --lazy " + url + " " + file)
	}
	p.run("cat own.db /file")

	become()
	p.run("pull db")                                                   // a full replica needs no record, and leaves none
	p.run("store ls s3://bucket/db?path-style=true&endpoint=" + p.url) // another endpoint
	requests.Store(0)
	p.run("ls received.db")
	for _, command := range []string{"cat received.db /file", "tar received.db", "pull received.db", "push received.db", "pull received.db --replay"} {
		code, _, said := stardustCommand(t, p.dir, strings.Fields(command)...)
		if code == 0 || !strings.Contains(said, "never named") || requests.Load() != 0 {
			t.Errorf("%s: exit code %d after %d requests: %s", command, code, requests.Load(), said)
		}
	}
	p.run("store ls " + url)
	p.run("cat received.db /file")

	become()
	p.run("ls moved.db --upstream " + url)
	p.run("cat moved.db /file")
}
