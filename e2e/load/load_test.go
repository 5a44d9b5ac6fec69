//go:build unix

package load

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

const (
	clients     = 200
	bodySize    = 1 << 20
	directories = 97
	// maxMemory is the most a server may use, whatever its clients do.
	maxMemory = 256 << 20
)

// target is what a load works on.
type target struct {
	put func(name string, body []byte) error
	get func(name string) (int64, error)
}

// errBusy means that the target is temporarily refusing work.
var errBusy = errors.New("busy")

// content returns unique bytes, so that no chunk is already stored.
func content(base []byte, n uint64) []byte { return stamp(bytes.Clone(base), n) }

// stamp writes a number all over a body.
func stamp(body []byte, n uint64) []byte {
	for i := 0; i < len(body); i += 16 << 10 {
		binary.LittleEndian.PutUint64(body[i:], n)
	}
	return body
}

// load writes with all clients for a while, and then reads what was written. A request may be told to try again, and
// must not fail otherwise.
func load(t *testing.T, d time.Duration, to *target) {
	t.Helper()
	bases := slices.Collect(slices.Chunk(noise.Bytes(1, 16*bodySize), bodySize))
	var names []string
	var mu sync.Mutex
	var count atomic.Uint64
	run := func(work func() error) {
		end := time.Now().Add(d)
		var group sync.WaitGroup
		for range clients {
			group.Go(func() {
				for isServed := false; !t.Failed() && (!isServed || time.Now().Before(end)); {
					err := work()
					switch {
					case errors.Is(err, errBusy):
						time.Sleep(50 * time.Millisecond) //nolint:forbidigo // as a client does
					case err != nil:
						t.Error(err)
					default:
						isServed = true
					}
				}
			})
		}
		group.Wait()
	}
	run(func() error {
		n := count.Add(1)
		name := fmt.Sprintf("load/%d/%d", n%directories, n)
		err := to.put(name, content(bases[n%uint64(len(bases))], n))
		if err == nil {
			mu.Lock()
			defer mu.Unlock()
			names = append(names, name)
		}
		return err
	})
	run(func() error {
		n, err := to.get(names[rand.IntN(len(names))])
		if err == nil && n != bodySize {
			err = fmt.Errorf("%d bytes were read", n)
		}
		return err
	})
}

// manyConnections is a client with a connection for each of a load's clients.
func manyConnections(t *testing.T) *http.Client {
	t.Helper()
	transport := &http.Transport{MaxIdleConns: 2 * clients, MaxIdleConnsPerHost: 2 * clients, DisableCompression: true}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// buffers holds response bodies, so that the clients make little garbage.
var buffers = sync.Pool{New: func() any { return new([128 << 10]byte) }}

func do(c *http.Client, r *http.Request) (int64, error) {
	resp, err := c.Do(r)
	if err != nil {
		return 0, err
	}
	defer func() { _ = resp.Body.Close() }()
	buffer := buffers.Get().(*[128 << 10]byte)
	defer buffers.Put(buffer)
	n, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, resp.Body, buffer[:])
	if resp.StatusCode == http.StatusServiceUnavailable || resp.StatusCode == http.StatusTooManyRequests {
		return 0, errBusy
	}
	if resp.StatusCode >= http.StatusBadRequest {
		return 0, errors.New(resp.Status)
	}
	return n, err
}

// plain accesses files under a URL, which works the same for the JSON API and WebDAV.
func plain(ctx context.Context, c *http.Client, base string) *target {
	return &target{
		put: func(name string, body []byte) error {
			r, err := http.NewRequestWithContext(ctx, http.MethodPut, base+name, bytes.NewReader(body))
			if err != nil {
				return err
			}
			_, err = do(c, r)
			return err
		},
		get: func(name string) (int64, error) {
			r, err := http.NewRequestWithContext(ctx, http.MethodGet, base+name, nil)
			if err != nil {
				return 0, err
			}
			return do(c, r)
		},
	}
}

// presigned speaks S3 with presigned URLs, so that the test pays for signing only once.
func presigned(t *testing.T, c *http.Client, base string) *target {
	t.Helper()
	s3, err := minio.New(base[len("http://"):len(base)-1], &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: "us-east-1", BucketLookup: minio.BucketLookupPath})
	if err != nil {
		t.Fatal(err)
	}
	request := func(method, name string, body io.Reader) (*http.Request, error) {
		u, err := s3.Presign(t.Context(), method, "load", name[len("load/"):], time.Hour, nil)
		if err != nil {
			return nil, err
		}
		return http.NewRequestWithContext(t.Context(), method, u.String(), body)
	}
	return &target{
		put: func(name string, body []byte) error {
			r, err := request(http.MethodPut, name, bytes.NewReader(body))
			if err != nil {
				return err
			}
			_, err = do(c, r)
			return err
		},
		get: func(name string) (int64, error) {
			r, err := request(http.MethodGet, name, nil)
			if err != nil {
				return 0, err
			}
			return do(c, r)
		},
	}
}

// Two hundred clients at once, by each protocol: the server's memory stays bounded,
// nothing fails, and every client is served. The case "serve" of bench has the rates.
func TestTwoHundredClients(t *testing.T) {
	need.BeforeRelease(t)
	d := phase(t)
	for name, path := range map[string]string{"JSON API": "v1/files/", "S3": "", "WebDAV": "dav/"} {
		t.Run(name, func(t *testing.T) {
			s := start(t)
			s.makeDirectories()
			to := plain(t.Context(), manyConnections(t), s.base+path)
			if name == "S3" {
				to = presigned(t, manyConnections(t), s.base)
			}
			load(t, d, to)
			most := s.memory()
			if most > maxMemory {
				t.Errorf("%d MiB of memory", most>>20)
			}
		})
	}
}

// makeDirectories makes those that load writes to.
func (s *server) makeDirectories() {
	to := plain(s.t.Context(), http.DefaultClient, s.base+"v1/directories/")
	err := to.put("load", nil)
	for i := 0; i < directories && err == nil; i++ {
		err = to.put(fmt.Sprintf("load/%d", i), nil)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}
