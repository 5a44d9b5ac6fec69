package mirror_test

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/base/crc"
	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// large is an object of several segments.
const large = 21<<20 + 12345

func TestCutBodyIsResumedAndNeverInstalledShort(t *testing.T) {
	data := big(large)
	for name, cut := range map[string]func(io.Reader, int64) io.ReadCloser{
		"with an error": func(r io.Reader, n int64) io.ReadCloser {
			return io.NopCloser(io.MultiReader(io.LimitReader(r, n), failing{syscall.ECONNRESET}))
		},
		"with a plain EOF": func(r io.Reader, n int64) io.ReadCloser { return io.NopCloser(io.LimitReader(r, n)) },
	} {
		t.Run(name, func(t *testing.T) {
			bubbleWith(t, func(o *mirror.Options) { o.DownloadConcurrency = 1 }, func(e *env) {
				e.store("a/x", data)
				var received atomic.Int64
				cuts := 0
				e.remote.body = func(c call, result *objectstore.GetResult) {
					body := io.Reader(&countingReader{result.Body, &received})
					cuts++
					if n := int64(cuts) * 1_000_003; cuts < 6 && n < result.End-result.Start {
						result.Body = cut(body, n)
						return
					}
					result.Body = io.NopCloser(body)
				}
				e.fetch("a/x")
				e.wantLocal("a/x", data)
				if n := received.Load(); n != large {
					t.Errorf("%d bytes received for an object of %d: it did not resume", n, large)
				}
				if len(e.remote.calls) < 4 {
					t.Errorf("%d GETs", len(e.remote.calls))
				}
				for _, c := range e.remote.calls[1:] {
					if c.options.IfMatch == "" || c.options.Range == nil {
						t.Errorf("GET without If-Match or range: %+v", c.options)
					}
				}
			})
		})
	}
}

type failing struct{ err error }

func (f failing) Read([]byte) (int, error) { return 0, f.err }

type countingReader struct {
	io.Reader
	n *atomic.Int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.n.Add(int64(n))
	return n, err
}

func TestEmptyBodyIsNeverInstalled(t *testing.T) {
	bubbleWith(t, func(o *mirror.Options) { o.MaxRetries = 2 }, func(e *env) {
		e.store("a/x", "bytes")
		e.remote.body = func(_ call, result *objectstore.GetResult) { result.Body = io.NopCloser(strings.NewReader("")) }
		if err := e.h.Fetch("a/x").Wait(e.Context()); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("fetch: %v", err)
		}
		e.wantAbsent("a/x")
		e.wantNoTemps()
	})
}

func TestBodyLongerThanPromisedIsNeverInstalled(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "bytes")
		e.remote.body = func(_ call, result *objectstore.GetResult) {
			result.Body = io.NopCloser(io.MultiReader(result.Body, strings.NewReader("more")))
		}
		if err := e.h.Fetch("a/x").Wait(e.Context()); err == nil || !strings.Contains(err.Error(), "longer") {
			t.Errorf("fetch: %v", err)
		}
		e.wantAbsent("a/x")
		e.wantNoTemps()
	})
}

func TestSourceThatDisownsItsBytesAtTheEndIsReadAgain(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "bytes")
		first := true
		e.remote.body = func(_ call, result *objectstore.GetResult) {
			if first {
				first = false
				result.Body = io.NopCloser(io.MultiReader(strings.NewReader("wrong"), failing{objectstore.Transient(errors.New("checksum"), 0)}))
			}
		}
		e.fetch("a/x")
		e.wantLocal("a/x", "bytes")
	})
}

func TestRangeDisownedAtItsEndIsReadAgainAlone(t *testing.T) {
	data := big(large)
	bubbleWith(t, func(o *mirror.Options) { o.DownloadConcurrency = 2 }, func(e *env) {
		e.store("a/x", data)
		spoilt := false
		e.remote.body = func(c call, result *objectstore.GetResult) {
			if c.options.Range != nil && !spoilt {
				spoilt = true
				wrong := io.LimitReader(zeros{}, result.End-result.Start)
				result.Body = io.NopCloser(io.MultiReader(wrong, failing{objectstore.Transient(errors.New("checksum"), 0)}))
			}
		}
		e.fetch("a/x")
		e.wantLocal("a/x", data)
		whole := 0
		for _, c := range e.remote.calls {
			if c.options.Range == nil {
				whole++
			}
		}
		if !spoilt || whole != 1 {
			t.Errorf("spoilt %v, %d GETs of the whole object", spoilt, whole)
		}
	})
}

func TestImpossibleAnswersAreErrors(t *testing.T) {
	for name, spoil := range map[string]func(*objectstore.GetResult){
		"negative size":  func(r *objectstore.GetResult) { r.Meta.Size, r.End = -1, -1 },
		"huge size":      func(r *objectstore.GetResult) { r.Meta.Size, r.End = 1<<60, 1<<60 },
		"another range":  func(r *objectstore.GetResult) { r.Start = 1 },
		"without a body": func(r *objectstore.GetResult) { r.Body = nil },
	} {
		t.Run(name, func(t *testing.T) {
			bubbleWith(t, func(o *mirror.Options) { o.MaxRetries = 1; o.DownloadConcurrency = 2 }, func(e *env) {
				e.store("a/x", "bytes")
				e.remote.body = func(_ call, result *objectstore.GetResult) { spoil(result) }
				if err := e.h.Fetch("a/x").Wait(e.Context()); err == nil {
					t.Error("fetched")
				}
				e.wantAbsent("a/x")
				e.wantNoTemps()
			})
		})
	}
}

func TestLargeObjectsDownloadInParallelRangesUnderIfMatch(t *testing.T) {
	data := big(large)
	bubbleWith(t, func(o *mirror.Options) { o.DownloadConcurrency = 3 }, func(e *env) {
		e.store("a/x", data)
		// Each body waits until three are open, so the bubble deadlocks without parallel
		// GETs.
		var open sync.WaitGroup
		open.Add(3)
		var once [3]sync.Once
		i := 0
		e.remote.body = func(_ call, result *objectstore.GetResult) {
			n := min(i, 2)
			i++
			result.Body = &meetingBody{result.Body, func() { once[n].Do(open.Done); open.Wait() }}
		}
		e.fetch("a/x")
		e.wantLocal("a/x", data)
		for _, c := range e.remote.calls[1:] {
			if c.options.IfMatch == "" {
				t.Errorf("GET without If-Match: %+v", c.options)
			}
		}
		if n := len(e.remote.calls); n != 3 {
			t.Errorf("%d GETs for 3 segments", n)
		}
		if s := e.h.Stats(); s.DownloadedBytes != large {
			t.Errorf("%d bytes downloaded", s.DownloadedBytes)
		}
	})
}

type meetingBody struct {
	io.ReadCloser
	meet func()
}

func (m *meetingBody) Read(p []byte) (int, error) {
	m.meet()
	return m.ReadCloser.Read(p)
}

func TestObjectReplacedWhileItDownloadsStartsOver(t *testing.T) {
	before, after := big(large), strings.Repeat("new bytes ", large/10)
	for _, concurrency := range []int{1, 4} {
		t.Run(fmt.Sprint(concurrency), func(t *testing.T) {
			bubbleWith(t, func(o *mirror.Options) { o.DownloadConcurrency = concurrency }, func(e *env) {
				e.store("a/x", before)
				n := 0
				e.remote.body = func(_ call, result *objectstore.GetResult) {
					if n++; n == 1 {
						e.store("a/x", after)
						// The first body continues with the old bytes and is truncated.
						result.Body = io.NopCloser(io.LimitReader(result.Body, 9<<20))
					}
				}
				e.fetch("a/x")
				e.wantLocal("a/x", after)
				e.wantNoTemps()
			})
		})
	}
}

func TestObjectWithoutAUsableETagIsNotRangedOrMixed(t *testing.T) {
	data := big(large)
	for _, etag := range []string{"", `W/"weak"`} {
		bubble(t, func(e *env) {
			e.store("a/x", data)
			cuts := 0
			e.remote.body = func(c call, result *objectstore.GetResult) {
				if c.options.Range != nil || c.options.IfMatch != "" {
					t.Errorf("ranged GET: %+v", c.options)
				}
				result.Meta.ETag = etag
				if cuts++; cuts < 3 {
					result.Body = io.NopCloser(io.LimitReader(result.Body, 9<<20))
				}
			}
			e.fetch("a/x")
			e.wantLocal("a/x", data)
		})
	}
}

func TestObjectThatChangesAllTheTimeFailsInTheEnd(t *testing.T) {
	bubbleWith(t, func(o *mirror.Options) { o.DownloadConcurrency = 2 }, func(e *env) {
		e.store("a/x", big(large))
		e.remote.body = func(c call, result *objectstore.GetResult) {
			if c.options.Range == nil {
				result.Body = io.NopCloser(io.LimitReader(result.Body, 10))
			} else {
				result.Meta.ETag += "changed"
			}
		}
		// Without ranges the body would be truncated forever, so set a timeout.
		ctx, cancel := context.WithTimeout(e.Context(), time.Hour)
		defer cancel()
		if err := e.h.Fetch("a/x").Wait(ctx); err == nil {
			t.Error("fetched")
		}
		synctest.Wait()
		e.wantAbsent("a/x")
		e.wantNoTemps()
		if s := e.h.Stats(); s.BusyPaths != 0 {
			t.Errorf("stats: %+v", s)
		}
	})
}

func TestAtMostSoManyDownloadsRunAtOnce(t *testing.T) {
	for _, limit := range []int{1, 3, 8} {
		bubbleWith(t, func(o *mirror.Options) { o.DownloadConcurrency = limit }, func(e *env) {
			var paths []objectstore.Path
			for i := range 40 {
				path := objectstore.Path(fmt.Sprint("a/", i))
				e.store(path, "bytes")
				paths = append(paths, path)
			}
			var mu sync.Mutex
			running, most := 0, 0
			e.remote.setHook(func(ctx context.Context, _ call) error {
				mu.Lock()
				running++
				most = max(most, running)
				mu.Unlock()
				err := (mirror.SystemClock{}).Sleep(ctx, time.Second)
				mu.Lock()
				running--
				mu.Unlock()
				return err
			})
			fetch := e.h.Fetch(paths...)
			synctest.Wait()
			if s := e.h.Stats(); len(s.Downloads) != limit || s.QueuedDownloads != 40-limit || s.BusyPaths != 40 {
				t.Errorf("stats: %d running, %d queued, %d busy", len(s.Downloads), s.QueuedDownloads, s.BusyPaths)
			}
			if err := fetch.Wait(e.Context()); err != nil {
				t.Fatal(err)
			}
			if most != limit {
				t.Errorf("%d downloads at once, limit %d", most, limit)
			}
		})
	}
}

func TestFetchOfNothingAndOfWhatIsLocalEndsAtOnce(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", "bytes")
		e.fetch()
		e.fetch("a/x", "a/x")
		if n := e.remote.count("get", ""); n != 0 {
			t.Errorf("%d GETs", n)
		}
		e.store("a/y", "bytes")
		e.fetch("a/y", "a/y", "a/x", "a/y")
		if n := e.remote.count("get", ""); n != 1 {
			t.Errorf("%d GETs", n)
		}
	})
}

func TestOpenFailureIsLocalAndNamesThePath(t *testing.T) {
	bubbleWith(t, unverified, func(e *env) {
		e.put("a/x", "bytes")
		e.failOn(faultfs.OpOpen, ".x.obj", syscall.EIO)
		e.policy.routeReads(mirror.ReadLocal)
		_, err := e.read("a/x", nil)
		var failure *mirror.Local
		if !errors.As(err, &failure) || failure.Path != "a/x" || !objectstore.IsNonRetryable(err) {
			t.Errorf("read: %v", err)
		}
		e.failOn(faultfs.OpRead, ".x.obj", syscall.EIO)
		if _, err := e.read("a/x", nil); !errors.As(err, &failure) {
			t.Errorf("read: %v", err)
		}
		e.onDisk(nil)
		e.wantLocal("a/x", "bytes")
	})
}

// mirrorOf opens a mirror of an S3 server that retries at once.
func mirrorOf(t *testing.T, endpoint string, client *http.Client) *mirror.Mirror {
	t.Helper()
	remote, err := s3.New(t.Context(), s3.Options{
		Bucket: "bucket", Endpoint: endpoint, PathStyle: true, Region: "us-east-1",
		AccessKeyID: "access", SecretAccessKey: "secret", HTTPClient: client,
	})
	if err != nil {
		t.Fatal(err)
	}
	m, err := mirror.Open(t.Context(), t.TempDir(), remote, &mirror.KeepAll{WithoutWarming: true}, &mirror.Options{
		Backoff: objectstore.Backoff{Init: 1, Max: 1}, WithoutRemoteScan: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return m
}

func TestFailuresOfTheNetworkAreRetriedForever(t *testing.T) {
	data := bytes.Repeat([]byte("0123456789"), 100_000)
	for _, c := range s3test.Breakages() {
		t.Run(c.Name, func(t *testing.T) {
			t.Setenv("AWS_CA_BUNDLE", "") // the SDK cannot add it to a client that it did not make
			endpoint, client := c.Start(t, data)
			m := mirrorOf(t, endpoint, client)
			if err := m.Handle().Fetch("a/object").Wait(t.Context()); err != nil {
				t.Fatal(err)
			}
			got, _, err := objectstore.ReadAll(t.Context(), m, "a/object")
			if err != nil || !bytes.Equal(got, data) {
				t.Errorf("the local copy has %d bytes, %v", len(got), err)
			}
			if stats := m.Handle().Stats(); stats.DownloadRetries == 0 || stats.Hits != 1 {
				t.Errorf("%d retries and %d hits", stats.DownloadRetries, stats.Hits)
			}
		})
	}
}

// damagingServer is an S3 server with one object and its checksum. It inverts the last byte
// in the first downloads, and may cut the first answer in half.
type damagingServer struct {
	data    []byte
	kind    crc.Kind
	cut     atomic.Bool
	damaged atomic.Int64 // downloads still to be damaged
}

func (s *damagingServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("ETag", `"same"`)
	sent := bytes.Clone(s.data)
	if r.Header.Get("Range") == "" {
		sum := binary.BigEndian.AppendUint64(nil, s.kind.Update(0, s.data))
		if s.kind != crc.CRC64NVME {
			sum = sum[4:]
		}
		w.Header().Set("X-Amz-Checksum-"+string(s.kind), base64.StdEncoding.EncodeToString(sum))
		s.damaged.Add(-1)
	}
	if s.damaged.Load() >= 0 {
		sent[len(sent)-1] ^= 0xff
	}
	if s.cut.Swap(false) {
		w.Header().Set("Content-Length", strconv.Itoa(len(sent)))
		_, _ = w.Write(sent[:len(sent)/2])
		return
	}
	http.ServeContent(w, r, "", time.Unix(1e9, 0), bytes.NewReader(sent))
}

func TestADownloadThatFailsTheRemotesChecksumIsNeverInstalled(t *testing.T) {
	t.Setenv("AWS_CA_BUNDLE", "")
	for name, c := range map[string]struct {
		size    int
		kind    crc.Kind
		cut     bool
		lasting bool
	}{
		"in one answer":            {1000, crc.CRC64NVME, false, false},
		"resumed":                  {100_000, crc.CRC32, true, false},
		"resumed, another CRC":     {100_000, crc.CRC32C, true, false},
		"in ranges":                {16<<20 + 1, crc.CRC64NVME, false, false},
		"damaged there":            {1000, crc.CRC32, false, true},
		"damaged there, in ranges": {16<<20 + 1, crc.CRC32C, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			handler := &damagingServer{data: []byte(big(c.size)), kind: c.kind}
			handler.cut.Store(c.cut)
			if handler.damaged.Store(1); c.lasting {
				handler.damaged.Store(1000)
			}
			server := httptest.NewServer(handler)
			defer server.Close()
			m := mirrorOf(t, server.URL, server.Client())
			got, _, err := objectstore.ReadAll(t.Context(), m, "a/object")
			switch {
			case !c.lasting && (err != nil || !bytes.Equal(got, handler.data)):
				t.Errorf("%d bytes that are not the object's, %v", len(got), err)
			case c.lasting && (err == nil || !strings.Contains(err.Error(), "the remote's object is damaged") || m.Handle().Contains("a/object")):
				t.Errorf("%d bytes, %v", len(got), err)
			}
		})
	}
}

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
