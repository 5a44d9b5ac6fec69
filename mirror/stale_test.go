package mirror_test

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// proofs are the calls whose answers show that another client has overwritten x.
var proofs = map[string]func(e *env){
	"a listing": func(e *env) {
		for _, err := range e.m.List(e.Context(), &objectstore.ListOptions{}) {
			if err != nil {
				e.Fatal(err)
			}
		}
	},
	"a listing by directory": func(e *env) {
		if _, err := e.m.ListWithDelimiter(e.Context(), &objectstore.ListOptions{}); err != nil {
			e.Fatal(err)
		}
	},
	"a HEAD":  func(e *env) { e.readRemotely(&objectstore.GetOptions{Head: true}) },
	"a range": func(e *env) { e.readRemotely(&objectstore.GetOptions{Range: objectstore.Suffix(10)}) },
	"an If-Match of the new version": func(e *env) {
		if _, err := e.read("x", &objectstore.GetOptions{IfMatch: e.remoteMeta("x").ETag, Range: objectstore.Bounded(0, 10)}); err != nil {
			e.Fatal(err)
		}
	},
	"an answer that went past the mirror": func(e *env) { e.m.Compare(e.Context(), e.remoteMeta("x")) },
}

func (e *env) readRemotely(options *objectstore.GetOptions) {
	e.Helper()
	e.policy.routeReads(mirror.ReadRemote)
	defer e.policy.routeReads(mirror.ReadThrough)
	if _, err := e.read("x", options); err != nil {
		e.Fatal(err)
	}
}

func (e *env) remoteMeta(path objectstore.Path) objectstore.ObjectMeta {
	e.Helper()
	result, err := e.remote.Store.Get(e.Context(), path, &objectstore.GetOptions{Head: true})
	if err != nil {
		e.Fatal(err)
	}
	return result.Meta
}

func TestEveryProofOfAnOverwriteDropsTheCopy(t *testing.T) {
	for name, prove := range proofs {
		t.Run(name, func(t *testing.T) {
			test := func(e *env) {
				e.store("x", strings.Repeat("old", 100))
				e.fetch("x")
				prove(e)
				if s := e.h.Stats(); s.StaleCopies != 0 || s.Objects != 1 {
					t.Fatalf("a copy that is right was dropped: %+v", s)
				}
				e.store("x", strings.Repeat("new", 100))
				prove(e)
				e.wantRead("x", nil, strings.Repeat("new", 100))
				if n := e.h.Stats().StaleCopies; n != 1 {
					t.Errorf("%d stale copies", n)
				}
			}
			overSlowLink(t, func(e *env, _ *atomic.Int64) { test(e) })
			bubble(t, func(e *env) {
				e.policy.routeReads(mirror.ReadThrough)
				test(e)
			})
		})
	}
}

func TestEveryProofOfAnOverwriteEndsARunningDownloadOfTheOldVersion(t *testing.T) {
	for name, prove := range proofs {
		t.Run(name, func(t *testing.T) {
			overSlowLink(t, func(e *env, _ *atomic.Int64) {
				e.store("x", strings.Repeat("o", 4*mib))
				e.h.Prefetch("x")
				e.sleep(time.Second)
				e.store("x", strings.Repeat("n", 4*mib))
				prove(e)
				e.wantRead("x", objectstore.Bounded(0, 3), "nnn")
				e.sleep(time.Minute)
				e.wantLocal("x", strings.Repeat("n", 4*mib))
			})
		})
	}
}

func TestRangesBesideADownloadAreOfOneVersion(t *testing.T) {
	overSlowLink(t, func(e *env, _ *atomic.Int64) {
		e.store("x", strings.Repeat("o", 16*mib))
		e.h.Prefetch("x")
		e.sleep(time.Second)
		e.store("x", strings.Repeat("n", 16*mib))
		e.wantRead("x", objectstore.Bounded(0, 3), "nnn")
		e.wantRead("x", objectstore.Suffix(3), "nnn")
	})
}

func TestAnIfMatchThatTheRemoteRefusesTooKeepsTheCopy(t *testing.T) {
	overSlowLink(t, func(e *env, _ *atomic.Int64) {
		e.store("x", "bytes")
		e.fetch("x")
		if _, err := e.read("x", &objectstore.GetOptions{IfMatch: "other"}); !errors.Is(err, objectstore.ErrPrecondition) {
			t.Error(err)
		}
		if n := e.remote.count("head", "x"); n != 1 || !e.h.Contains("x") {
			t.Errorf("%d HEADs, %+v", n, e.h.Stats())
		}
	})
}

func TestAListingThatSpellsAnETagDifferentlyDropsNothing(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("x", "bytes")
		listed := e.remoteMeta("x")
		listed.ETag += "-1"
		e.m.Compare(e.Context(), listed)
		e.wantLocal("x", "bytes")
	})
}

// flipFirstByte damages the first so many bodies that the remote gives.
func (e *env) flipFirstByte(times int) {
	e.remote.body = func(_ call, result *objectstore.GetResult) {
		if result.Body == nil || times == 0 {
			return
		}
		times--
		data, _ := io.ReadAll(result.Body)
		data[0] ^= 1
		result.Body = io.NopCloser(bytes.NewReader(data))
	}
}

func TestADownloadThatDoesNotHaveTheMD5OfItsETagIsMadeAgain(t *testing.T) {
	for _, size := range []int{100, 20 * mib} {
		bubble(t, func(e *env) {
			e.store("x", big(size))
			e.flipFirstByte(1)
			e.fetch("x")
			e.wantLocal("x", big(size))
		})
	}
}

func TestAColdReadThatDoesNotHaveTheMD5OfItsETagLeavesNoWrongCopy(t *testing.T) {
	overSlowLink(t, func(e *env, _ *atomic.Int64) {
		e.store("x", big(100_000))
		e.flipFirstByte(1)
		if got, err := e.read("x", nil); err == nil && got != big(100_000) {
			t.Error("the read ended well with wrong bytes")
		}
		e.sleep(time.Minute)
		e.wantLocal("x", big(100_000))
	})
}

func TestETagsThatOnlyLookLikeMD5sSoonCostNothing(t *testing.T) {
	bubble(t, func(e *env) {
		e.remote.body = func(_ call, result *objectstore.GetResult) { result.Meta.ETag = strings.Repeat("ab", 16) }
		e.remote.anyETag = true
		const objects = 10
		for i := range objects {
			path := objectstore.Path(rune('a' + i))
			e.store(path, "bytes")
			e.fetch(path)
			e.wantLocal(path, "bytes")
		}
		synctest.Wait()
		if n := e.remote.count("get", ""); n != objects+3 {
			t.Errorf("%d GETs", n)
		}
	})
}

func TestByDefaultALocalReadDoesNotWaitForTheRemoteAfterAnOverwrite(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("x", "old")
		e.store("x", "newer")
		open := e.gateOn("get", "x")
		e.m.CompareETag("x", "another")
		e.policy.routeReads(mirror.ReadLocal)
		_, err := e.read("x", nil)
		if !errors.As(err, new(*mirror.NotLocal)) {
			t.Errorf("got %v, want NotLocal", err)
		}
		open(nil)
		synctest.Wait()
		e.wantLocal("x", "newer")
	})
}

func TestRefreshedMetadataOutlastsARestart(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("x", "bytes")
		e.remote.body = func(_ call, result *objectstore.GetResult) { result.Attributes.ContentType = "text/new" }
		e.m.Refresh(e.Context(), "x")
		e.reopen()
		e.wantLocal("x", "bytes")
		result, err := e.m.Get(e.Context(), "x", &objectstore.GetOptions{Head: true})
		if err != nil || result.Attributes.ContentType != "text/new" || e.remote.count("get", "x") > 0 {
			t.Errorf("%+v, %v; want the new type without a GET", result, err)
		}
	})
}

func TestAnETagThatIsAnMD5BringsTheCheckBack(t *testing.T) {
	bubble(t, func(e *env) {
		e.remote.body = func(_ call, result *objectstore.GetResult) { result.Meta.ETag = strings.Repeat("ab", 16) }
		e.remote.anyETag = true
		odd := []objectstore.Path{"a", "b", "c", "d", "e"}
		for _, path := range append(odd, "sound", "x") {
			e.store(path, "bytes")
		}
		e.fetch(odd...)
		e.remote.body = nil
		e.fetch("sound")
		e.flipFirstByte(1)
		e.fetch("x")
		e.wantLocal("x", "bytes")
	})
}
