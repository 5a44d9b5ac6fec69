package mirror_test

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// delayCalls makes each call for x take five seconds longer if isSlow holds for it.
func (e *env) delayCalls(isSlow func(call) bool) {
	e.remote.setHook(func(_ context.Context, c call) error {
		if c.path == "x" && isSlow(c) {
			<-time.After(5 * time.Second)
		}
		return nil
	})
}

// wantNoWrongBytes reads a body to its end, which must fail unless it has the object's bytes.
func (e *env) wantNoWrongBytes(body io.ReadCloser, want string) {
	e.Helper()
	got, err := io.ReadAll(body)
	_ = body.Close()
	if err == nil && string(got) != want {
		e.Error("the read ended well, with wrong bytes")
	}
}

func (e *env) beginRead(part *objectstore.Range) io.ReadCloser {
	e.Helper()
	result, err := e.m.Get(e.Context(), "x", &objectstore.GetOptions{Range: part})
	if err != nil {
		e.Fatal(err)
	}
	return result.Body
}

func TestAWholeReadWaitsForItsCheckHoweverLongThatTakes(t *testing.T) {
	for name, c := range map[string]struct {
		size int
		part *objectstore.Range
	}{
		"without a range":              {2 * mib, nil},
		"as a range":                   {2 * mib, objectstore.Bounded(0, 2*mib)},
		"as a range of a small object": {1000, objectstore.Bounded(0, 1000)},
	} {
		t.Run(name, func(t *testing.T) {
			overSlowLink(t, func(e *env, _ *atomic.Int64) {
				e.store("x", big(c.size))
				e.flipFirstByte(1)
				body := e.beginRead(c.part)
				e.delayCalls(func(call) bool { return true })
				e.wantNoWrongBytes(body, big(c.size))
				e.wantRead("x", c.part, big(c.size))
				e.sleep(time.Minute)
				e.wantLocal("x", big(c.size))
			})
		})
	}
}

func TestReadsGoToTheRemoteWhileAMismatchIsSettled(t *testing.T) {
	overSlowLink(t, func(e *env, _ *atomic.Int64) {
		e.store("x", big(2*mib))
		e.flipFirstByte(1)
		e.delayCalls(func(c call) bool { return c.options.IfMatch != "" && c.options.Range == nil }) // the second download
		_, _ = e.read("x", &objectstore.GetOptions{Range: objectstore.Bounded(0, mib)})
		_ = e.h.Fetch("x")
		e.sleep(2 * time.Second)
		e.wantRead("x", objectstore.Bounded(0, 10), big(2 * mib)[:10])
		e.wantRead("x", nil, big(2*mib))
		e.sleep(time.Minute)
		e.wantLocal("x", big(2*mib))
	})
}

func TestAWholeReadFailsIfAWriteKeepsItsMismatchFromBeingSettled(t *testing.T) {
	overSlowLink(t, func(e *env, _ *atomic.Int64) {
		e.store("x", big(100_000))
		e.flipFirstByte(1)
		body := e.beginRead(nil)
		e.sleep(300 * time.Millisecond)
		e.put("x", "new")
		e.wantNoWrongBytes(body, big(100_000))
		e.wantRead("x", nil, "new")
	})
}

func TestAWholeReadIsCheckedWithoutADownloadSlot(t *testing.T) {
	for _, flips := range []int{0, 1} {
		overSlowLink(t, func(e *env, _ *atomic.Int64) {
			e.store("x", big(mib))
			e.store("other", "bytes")
			free := e.gateOn("get", "other")
			e.h.Fetch("other")
			time.AfterFunc(20*time.Second, func() { free(nil) })
			e.sleep(time.Second)
			e.flipFirstByte(flips)
			if flips == 0 {
				e.within(3*time.Second, func() { e.wantRead("x", objectstore.Bounded(0, mib), big(mib)) })
			} else {
				e.wantNoWrongBytes(e.beginRead(objectstore.Bounded(0, mib)), big(mib))
			}
			e.sleep(time.Minute)
			e.wantLocal("x", big(mib))
		}, func(o *mirror.Options) { o.DownloadConcurrency = 1 })
	}
}

func TestWholeReadsSucceedIfETagsOnlyLookLikeMD5s(t *testing.T) {
	for _, part := range []*objectstore.Range{nil, objectstore.Bounded(0, 1000)} {
		overSlowLink(t, func(e *env, _ *atomic.Int64) {
			e.remote.body = func(_ call, result *objectstore.GetResult) { result.Meta.ETag = strings.Repeat("ab", 16) }
			e.remote.anyETag = true
			e.store("x", big(1000))
			e.delayCalls(func(call) bool { return true })
			e.wantRead("x", part, big(1000))
			e.sleep(time.Minute)
			e.wantLocal("x", big(1000))
		})
	}
}
