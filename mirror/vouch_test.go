package mirror_test

import (
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

const page = "<html>Down for maintenance</html>"

// showPage has a page with an ETag answer every GET and HEAD, until end is called.
func (e *env) showPage(etag string) (end func()) {
	var ended atomic.Bool
	e.remote.anyETag = true
	e.remote.body = func(c call, result *objectstore.GetResult) {
		if ended.Load() {
			return
		}
		size := int64(len(page))
		*result = objectstore.GetResult{Meta: objectstore.ObjectMeta{Path: c.path, Size: size, ETag: etag}, End: size}
		if !c.options.Head {
			result.Body = io.NopCloser(strings.NewReader(page))
		}
	}
	return func() { ended.Store(true) }
}

func (e *env) failLists(err error) {
	e.remote.setHook(func(_ context.Context, c call) error {
		if c.op == "list" {
			return err
		}
		return nil
	})
}

func keepingAll(o *mirror.Options) { o.Retention = new(mirror.KeepAll).Retention() }

func TestAPageInPlaceOfAListedObjectIsNotKept(t *testing.T) {
	for _, etag := range []string{"", "65a1b2c3-21", fmt.Sprintf("%x", md5.Sum([]byte(page)))} {
		synctest.Test(t, func(t *testing.T) {
			e := newEnv(t, keepingAll)
			e.store("x", "bytes")
			end := e.showPage(etag)
			e.open()
			defer e.close()
			e.sleep(time.Minute)
			e.wantAbsent("x")
			if !strings.Contains(fmt.Sprint(e.h.Warmth().Err), "proxy's page") {
				t.Errorf("%+v", e.h.Warmth())
			}
			end()
			e.sleep(time.Minute)
			e.wantLocal("x", "bytes")
		})
	}
}

func TestAPageThatAMissHasReadIsNotKept(t *testing.T) {
	for _, etag := range []string{"", "65a1b2c3-21"} {
		bubbleWith(t, func(o *mirror.Options) { o.StreamMisses, o.DetachDownloads = true, true }, func(e *env) {
			e.put("earlier", "bytes")
			e.store("x", "bytes")
			e.reopen()
			end := e.showPage(etag)
			e.failLists(objectstore.Transient(errors.New("the response has no list"), 0))
			e.policy.routeReads(mirror.ReadThrough)
			_, _ = e.read("x", nil) // it may get the page, as it would without a mirror
			e.sleep(time.Minute)
			e.wantAbsent("x")
			end()
			e.sleep(time.Minute)
			e.wantLocal("x", "bytes")
		})
	}
}

func TestAnObjectThatIsOverwrittenAfterItsListingIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnv(t, keepingAll)
		e.store("x", "old")
		open := e.gateOn("get", "x")
		e.open()
		defer e.close()
		synctest.Wait()
		e.store("x", "new and longer")
		open(nil)
		synctest.Wait()
		e.wantLocal("x", "new and longer")
	})
}

func TestAnObjectWithoutAnETagIsKeptIfNoListingContradictsIt(t *testing.T) {
	for _, refusal := range []error{nil, objectstore.ErrPermissionDenied, objectstore.ErrUnsupported} {
		bubble(t, func(e *env) {
			e.put("earlier", "bytes")
			e.store("x", "bytes")
			e.remote.body = func(_ call, result *objectstore.GetResult) { result.Meta.ETag = "" }
			e.failLists(refusal)
			e.fetch("x")
			e.wantLocal("x", "bytes")
		})
	}
}
