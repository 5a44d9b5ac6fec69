package sidecar

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/store/throttle"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// request is one step of a client.
type request struct {
	method, key string
	header      http.Header
	body        []byte
}

// The rule of the sidecar: whatever succeeds directly succeeds through it, with the same answer.
func TestWhatWorksDirectlyWorksThroughTheSidecar(t *testing.T) {
	need.NoRace(t)
	for name, choose := range map[string]func(s *scene){
		"slatedb": func(*scene) {},
		"all": func(s *scene) {
			all := &mirror.KeepAll{WithoutWarming: true}
			s.keep(all, all.Retention())
		},
		"rules": func(s *scene) {
			rules, _ := mirror.NewRules(mirror.Keep("db/compacted/"), mirror.Keep("db/data/"))
			s.keep(rules, rules.Retention())
		},
		"lru": func(s *scene) {
			lru, _ := mirror.NewLRU(4 << 20)
			s.keep(lru, nil)
		},
	} {
		for seed := range uint64(4) {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				var steps []request
				var direct []reply
				inScene(t, func(s *scene) {
					steps = troubleBucket(s, seed)
					bucket, err := s3.NewHandler(arriving{s.given.Upstream}, s3.Options{Bucket: "mirror", Anonymous: true})
					if err != nil {
						s.Fatal(err)
					}
					direct = runClient(callerOf(s.T, bucket), steps)
				})
				inScene(t, func(s *scene) {
					troubleBucket(s, seed)
					choose(s)
					if seed%4 == 3 {
						s.disk.SetCapacity(1 << 20)
					}
					s.start() // and the client does not wait for it to be ready
					compared := 0
					for i, got := range runClient(s.caller, steps) {
						if want := direct[i]; want.status > 0 && want.status < 500 {
							if compared++; got != want {
								s.Fatalf("step %d, %s %s %v: %d %.80q, directly %d %.80q", i, steps[i].method, steps[i].key, steps[i].header, got.status, got.body, want.status, want.body)
							}
						}
					}
					if compared < len(steps)*2/3 {
						s.Errorf("only %d of %d steps work directly", compared, len(steps))
					}
				})
			})
		}
	}
}

// troubleBucket makes the bucket slow and faulty, lets it deny what lies outside the database,
// damages an SST for good, and returns the steps of a client. The seed decides all of it.
func troubleBucket(s *scene, seed uint64) []request {
	random := rand.New(rand.NewPCG(seed, 1))
	keys := append([]string{"db/data/missing", "outside"}, s.ssts...)
	s.write(s.ssts[0], 5<<20) // takes longer than a request may
	for i := range 10 {
		keys = append(keys, fmt.Sprint("db/data/", i))
		s.write(keys[len(keys)-1], 1+random.IntN(1<<(12+i)))
	}
	const damaged = "db/compacted/00000000000000000000000001.sst"
	keys = append(keys, damaged)
	s.write(damaged, 100)
	s.write("db/manifest/00000000000000000017.manifest", 100) // of an unknown version
	s.write("db/parent/manifest/00000000000000000001.manifest", 100)
	s.fault.Store(new(func(op, path string) error {
		switch {
		case !strings.HasPrefix(path, "db/"):
			return objectstore.ErrPermissionDenied
		case op == storeop.Get && (path == damaged || seed%2 == 1 && path == s.ssts[len(s.ssts)-1]):
			return errSlowDown
		}
		return nil
	}))
	faulty := storetest.Faulty(s.given.Upstream, storetest.FaultyOptions{Script: storetest.Seeded(seed, storetest.Rates{Before: 0.05, Cut: 0.05, Delay: 0.2})})
	s.given.Upstream = throttle.New(faulty, &throttle.Options{Latency: 20 * time.Millisecond, BytesPerSecond: 128 << 10})
	steps := []request{
		{method: http.MethodGet, key: "db/manifest/00000000000000000017.manifest"},
		{method: http.MethodGet, key: "db/manifest/00000000000000000018.manifest"},
		{method: http.MethodGet, key: "db/parent/manifest/00000000000000000001.manifest"},
	}
	for i := range 40 {
		step := request{method: http.MethodGet, key: keys[random.IntN(len(keys))]}
		switch random.IntN(10) {
		case 0, 1:
			step.header = http.Header{"Range": {"bytes=-65536"}}
		case 2, 3:
			from := random.IntN(1 << random.IntN(22))
			step.header = http.Header{"Range": {fmt.Sprintf("bytes=%d-%d", from, from+random.IntN(1<<20))}}
		case 4:
			step.method = http.MethodHead
		case 5:
			step.method, step.body = http.MethodPut, noise.Bytes(uint64(i), 1+random.IntN(100_000))
		case 6:
			step.method = http.MethodDelete
		}
		steps = append(steps, step)
	}
	return steps
}

// runClient makes each request up to five times, and returns the last answers.
func runClient(c *caller, steps []request) (replies []reply) {
	for _, step := range steps {
		c.impatient = !strings.HasSuffix(step.key, ".manifest") // which only SlateDB reads
		var got reply
		for try := 0; try < 5 && (got.status == 0 || got.status >= 500); try++ {
			pass(time.Duration(try) * 100 * time.Millisecond)
			got = c.call(step.method, "/mirror/"+step.key, step.header, step.body)
		}
		if got.status >= 400 {
			got.body = "" // it has the request's id
		}
		replies = append(replies, got)
	}
	return replies
}

// arriving is a store whose bytes the endpoint sends as they come, as a bucket's server does.
type arriving struct{ objectstore.Store }

func (a arriving) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	result, err := a.Store.Get(ctx, path, options)
	if err == nil && result.Body != nil {
		result.Body = networkBody{result.Body}
	}
	return result, err
}
