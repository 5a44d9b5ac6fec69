package sidecar

import (
	"cmp"
	"crypto/md5"
	"fmt"
	"html"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust/internal/store/prefix"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// twin is one of two buckets that get the same requests.
type twin struct {
	client *party // directly, or through the sidecar
	other  *party // another client, always directly
	random *rand.Rand
	log    []string // the gists of what client was told
}

var twinKeys = []string{"a", "dir/b", "dir/c d+é&", "e"}

func pick[T any](w *twin, from ...T) T { return from[w.random.IntN(len(from))] }

func (w *twin) ask(method, key, query, body string, headers ...string) answered {
	got := w.client.do(method, key, query, body, headers...)
	w.log = append(w.log, w.client.gist(got))
	return got
}

func (w *twin) content() string {
	return string(noise.Bytes(w.random.Uint64(), pick(w, 1, 700, 700, 300_000)))
}

// version returns the id of one of a key's versions, or of none.
func (w *twin) version(key string) string {
	ids := append(w.other.versions(key), "null")
	return ids[int(w.random.Uint32()>>1)%len(ids)]
}

// etag returns the ETag that a key has, or another.
func (w *twin) etag(key string) string {
	wrong := `"0123456789abcdef0123456789abcdef"`
	return pick(w, cmp.Or(w.other.do("HEAD", key, "", "").header.Get("Etag"), wrong), wrong)
}

// properties returns some headers that say how to keep an object.
func (w *twin) properties() (headers []string) {
	for _, some := range [][]string{
		{"Content-Type", "text/plain"},
		{"Cache-Control", "max-age=60", "Content-Disposition", "inline"},
		{"Expires", "Wed, 21 Oct 2099 07:28:00 GMT"},
		{"X-Amz-Meta-Colour", pick(w, "red", "grün")},
		{"X-Amz-Tagging", "team=a%20b&n=1"},
		{"X-Amz-Storage-Class", pick(w, "REDUCED_REDUNDANCY", "REDUCED_REDUNDANCY", "STANDARD", "NONSENSE")},
		pick(w, []string{"X-Amz-Server-Side-Encryption", "AES256"},
			[]string{"X-Amz-Server-Side-Encryption", "aws:kms", "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", s3test.KMSKey}),
		{"X-Amz-Object-Lock-Mode", "GOVERNANCE", "X-Amz-Object-Lock-Retain-Until-Date", "2099-01-01T00:00:00Z"},
		{"X-Amz-Acl", "public-read"},
	} {
		if w.random.IntN(4) == 0 {
			headers = append(headers, some...)
		}
	}
	return headers
}

func (w *twin) writeCondition(key string) []string {
	return pick(w, nil, nil, nil, []string{"If-None-Match", "*"}, []string{"If-Match", w.etag(key)}, []string{"If-None-Match", w.etag(key)})
}

// twinWrites change a key, or may.
var twinWrites = map[string]func(w *twin, key string){
	"put": func(w *twin, key string) {
		digest := pick(w, nil, []string{"X-Amz-Checksum-Crc32", "auto"}, []string{"X-Amz-Checksum-Sha256", "auto"}, []string{"X-Amz-Trailer", "x-amz-checksum-crc32"})
		w.ask("PUT", key, "", w.content(), slices.Concat(w.properties(), w.writeCondition(key), digest, []string{"Content-Md5", "auto"})...)
	},
	"put nothing": func(w *twin, key string) { w.ask("PUT", key, "", "") },
	"copy": func(w *twin, key string) {
		from := pick(w, twinKeys...)
		source := w.client.source(from) + pick(w, "", "", "?versionId="+w.version(from))
		w.ask("PUT", key, "", "", slices.Concat([]string{"X-Amz-Copy-Source", source}, pick(w, nil, nil,
			[]string{"X-Amz-Copy-Source-If-Match", w.etag(from)},
			append(w.properties(), "X-Amz-Metadata-Directive", "REPLACE", "X-Amz-Tagging-Directive", "REPLACE")))...)
	},
	"move": func(w *twin, key string) {
		if w.ask("PUT", "moved", "", "", "X-Amz-Copy-Source", w.client.source(key)).status == 200 {
			w.ask("DELETE", key, "", "")
		}
	},
	"tag": func(w *twin, key string) {
		w.ask(pick(w, "PUT", "PUT", "DELETE"), key, pick(w, "tagging", "tagging&versionId="+w.version(key)),
			"<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>", "Content-Md5", "auto")
	},
	"lock": func(w *twin, key string) {
		w.ask("PUT", key, "legal-hold", "<LegalHold><Status>"+pick(w, "ON", "OFF")+"</Status></LegalHold>", "Content-Md5", "auto")
		w.ask("PUT", key, "retention", "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2099-02-02T00:00:00Z</RetainUntilDate></Retention>", "Content-Md5", "auto")
	},
	"delete": func(w *twin, key string) { w.ask("DELETE", key, "", "") },
	"delete a version": func(w *twin, key string) {
		w.ask("DELETE", key, "versionId="+w.version(key), "", "X-Amz-Bypass-Governance-Retention", pick(w, "true", "false"))
	},
	"delete many": func(w *twin, key string) {
		second := twinKeys[(slices.Index(twinKeys, key)+1)%len(twinKeys)]
		w.ask("POST", "", "delete", fmt.Sprintf("<Delete><Object><Key>%s</Key></Object><Object><Key>%s</Key><VersionId>%s</VersionId></Object><Quiet>%s</Quiet></Delete>",
			html.EscapeString(key), html.EscapeString(second), w.version(second), pick(w, "true", "false")), "Content-Md5", "auto")
	},
	"upload": (*twin).upload,
}

func (w *twin) upload(key string) {
	summed := pick(w, nil, nil, []string{"X-Amz-Checksum-Algorithm", "CRC32"})
	id := w.client.do("POST", key, "uploads", "", append(w.properties(), summed...)...).text("UploadId")
	w.log = append(w.log, fmt.Sprint("begun: ", id != ""))
	if id == "" {
		return
	}
	upload, parts := "uploadId="+id, ""
	contents := pick(w, []string{w.content()}, []string{strings.Repeat("p", 5<<20), w.content()}, []string{"too", "small"})
	for i, content := range contents {
		var headers []string
		switch {
		case summed != nil:
			headers = []string{"X-Amz-Checksum-Crc32", "auto"}
		case i == len(contents)-1 && w.random.IntN(3) == 0:
			from := pick(w, twinKeys...)
			content, headers = "", []string{"X-Amz-Copy-Source", w.client.source(from), "X-Amz-Copy-Source-Range", "bytes=0-0"}
		}
		got := w.client.do("PUT", key, fmt.Sprint(upload, "&partNumber=", i+1), content, headers...)
		w.log = append(w.log, fmt.Sprint("part: ", got.status, got.text("Code")))
		parts += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag>", i+1, cmp.Or(got.header.Get("Etag"), got.text("ETag"), "none"))
		if summed != nil {
			parts += "<ChecksumCRC32>" + got.header.Get("X-Amz-Checksum-Crc32") + "</ChecksumCRC32>"
		}
		parts += "</Part>"
	}
	w.ask("GET", key, upload, "")
	if w.random.IntN(6) == 0 || w.ask("POST", key, upload, "<CompleteMultipartUpload>"+parts+"</CompleteMultipartUpload>", w.writeCondition(key)...).status != 200 {
		w.ask("DELETE", key, upload, "")
	}
}

// twinReads are answered from a copy where there is one.
var twinReads = map[string]func(w *twin, key string){
	"get": func(w *twin, key string) {
		w.ask(pick(w, "GET", "GET", "HEAD"), key, pick(w, "", "", "response-content-type=a%2Fb"), "", pick(w, nil,
			[]string{"X-Amz-Checksum-Mode", "ENABLED"}, []string{"Range", pick(w, "bytes=0-0", "bytes=-5", "bytes=9999999-", "bytes=5-2")},
			[]string{"If-None-Match", w.etag(key)})...)
	},
	"get a version": func(w *twin, key string) { w.ask(pick(w, "GET", "HEAD"), key, "versionId="+w.version(key), "") },
}

// twinQuestions ask about an object's state.
var twinQuestions = map[string]func(w *twin, key string){
	"get a part": func(w *twin, key string) { w.ask("GET", key, pick(w, "partNumber=1", "partNumber=2"), "") },
	"get a setting": func(w *twin, key string) {
		w.ask("GET", key, pick(w, "retention", "legal-hold", "acl", "attributes"), "", "X-Amz-Object-Attributes", "ETag,ObjectSize,StorageClass")
		w.ask("GET", "", pick(w, "versioning", "object-lock", "encryption"), "")
		w.log = append(w.log, w.client.tags(key, ""))
	},
	"list": func(w *twin, _ string) {
		kind := pick(w, [2]string{"", "marker"}, [2]string{"list-type=2&", "start-after"}, [2]string{"versions&", "key-marker"})
		w.ask("GET", "", kind[0]+pick(w, "", "delimiter=%2F&", "prefix=dir%2F&", kind[1]+"=dir%2Fb&")+pick(w, "", "encoding-type=url&")+pick(w, "", "max-keys=2"), "")
	},
}

// step makes one request or a few, and returns what kind.
func (w *twin) step() string {
	key := pick(w, twinKeys...)
	if w.random.IntN(2) == 0 { // or no other request would meet a stale copy
		w.ask("GET", key, "", "") // so that there are copies, and reads of them
	}
	from := pick(w, twinWrites, twinWrites, twinReads, twinReads, twinQuestions, nil)
	if from == nil {
		if w.random.IntN(3) == 0 {
			w.other.do("DELETE", key, "", "")
			return "another client deletes " + key
		}
		content := w.content()
		if old := w.other.do("GET", key, "", ""); old.status == http.StatusOK {
			content = pick(w, content, content, old.body) // the ETag then hides the change
		}
		w.other.do("PUT", key, "", content, append(w.properties(), "Content-Md5", "auto")...)
		return "another client overwrites " + key
	}
	name := pick(w, slices.Sorted(maps.Keys(from))...)
	from[name](w, key)
	return name + " " + key
}

// holdings describes every version that the bucket has.
func (w *twin) holdings() (all []string) {
	for _, key := range append(twinKeys, "moved") {
		for _, id := range w.other.versions(key) {
			object := w.other.gist(w.other.do("GET", key, "versionId="+id, "", "X-Amz-Checksum-Mode", "ENABLED"))
			all = append(all, key+"\n"+object+"\n"+w.other.tags(key, "&versionId="+id))
		}
	}
	return all
}

// sidecarBefore starts a sidecar in front of a new versioned bucket, or of a prefix that ends in "/".
// It keeps all objects. around may be nil.
func sidecarBefore(t *testing.T, server *s3test.Server, bucket, below string, around *weather) (s *Sidecar, client, other *party) {
	t.Helper()
	other = serverParty(t, server, bucket, below)
	other.must("PUT", "", "", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
	var link http.RoundTripper = withoutReuse{}
	if around != nil {
		link = &around.link
	}
	store, err := s3.New(t.Context(), s3.Options{
		Bucket: bucket, Endpoint: server.Endpoint, Region: s3test.Region, AccessKeyID: s3test.AccessKey, SecretAccessKey: s3test.SecretKey,
		HTTPClient: &http.Client{Transport: link},
	})
	if err != nil {
		t.Fatal(err)
	}
	upstream := prefix.New(store, objectstore.Path(strings.TrimSuffix(below, "/")))
	o := mirroring(t, upstream, &mirror.KeepAll{WithoutWarming: true})
	o.WriteOnce = false
	if around != nil {
		around.surround(&o)
	}
	s, _, endpoint := serve(t, o)
	<-s.Ready()
	return s, sidecarParty(t, endpoint), other
}

// The promise of the sidecar. Two clients make the same requests, one directly and one through it, each
// beside another writer. The bucket throttles, and the sidecar's disk stalls, fills and flips bits. They
// get the same answers.
func TestTheSameRequestsLeaveTheSameBucketThroughTheSidecar(t *testing.T) {
	need.Long(t)
	t.Setenv("AWS_CA_BUNDLE", "")
	server := s3test.StartMinIO(t)
	met := map[string]int64{}
	for seed := range need.Seeds(t, 3, 40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			direct := &twin{other: serverParty(t, server, fmt.Sprint("direct-", seed), ""), random: rand.New(rand.NewPCG(seed, 0))}
			direct.client = serverParty(t, server, direct.other.bucket, "")
			direct.other.must("PUT", "", "", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
			through := &twin{random: rand.New(rand.NewPCG(seed, 0))}
			same, rough := newWeather(seed), newWeather(seed)
			defer rough.clear()
			direct.client.link, direct.client.throttler = &same.link, &same.link
			var s *Sidecar
			s, through.client, through.other = sidecarBefore(t, server, fmt.Sprint("behind-", seed), []string{"in side/é+&/", ""}[seed%2], rough)
			through.client.throttler = &rough.link
			for step := range 300 {
				direct.log, through.log = nil, nil
				same.change()
				rough.change()
				what := direct.step()
				through.step()
				if !slices.Equal(direct.log, through.log) {
					t.Fatalf("step %d, %s:\ndirectly:\n%s\n\nthrough the sidecar:\n%s", step, what, strings.Join(direct.log, "\n"), strings.Join(through.log, "\n"))
				}
			}
			want, got := direct.holdings(), through.holdings()
			for i := range max(len(want), len(got)) {
				if i >= len(want) || i >= len(got) || got[i] != want[i] {
					t.Fatalf("the buckets have %d and %d versions, and then\n%q\n%q", len(want), len(got), want[i:min(i+1, len(want))], got[i:min(i+1, len(got))])
				}
			}
			c := s.Status().Counters
			for what, count := range map[string]int64{
				"hits": c.Hits, "mirrored writes": c.MirrorWrites, "damaged copies": c.Heals,
				"throttled requests": rough.link.refused.Load(), "writes to a full disk": rough.refused.Load(), "stalled calls": rough.held.Load(),
			} {
				met[what] += count
			}
		})
	}
	t.Log(met)
	if slices.Contains(slices.Collect(maps.Values(met)), 0) {
		t.Error("the sidecar was spared something")
	}
}

func TestNoReadHasBytesOfTwoVersionsWhileAnotherClientOverwrites(t *testing.T) {
	need.Long(t)
	t.Setenv("AWS_CA_BUNDLE", "")
	_, client, other := sidecarBefore(t, s3test.StartMinIO(t), "behind", "", nil)
	const size, piece = 3 << 20, 1 << 20
	letters := map[string]string{}
	for letter := range strings.SplitSeq("abcdefghijklmnop", "") {
		letters[fmt.Sprintf(`"%x"`, md5.Sum([]byte(strings.Repeat(letter, size))))] = letter
	}
	other.must("PUT", "k", "", strings.Repeat("a", size))
	var done atomic.Bool
	var whole atomic.Int64
	var readers sync.WaitGroup
	for reader := range 4 {
		readers.Go(func() {
			for i := 0; !done.Load(); i++ {
				var headers []string
				if reader%2 == 1 {
					headers = []string{"Range", fmt.Sprintf("bytes=%d-%d", i%3*piece, i%3*piece+piece-1)}
				}
				got, err := client.try("GET", "k", "", "", headers...)
				if err != nil {
					continue // its object was replaced, and the client knows that it has not all
				}
				if letter := letters[got.header.Get("Etag")]; got.status/100 != 2 || letter == "" || strings.Trim(got.body, letter) != "" {
					t.Errorf("%d %v: not only %q", got.status, got.header, letter)
					return
				}
				whole.Add(1)
			}
		})
	}
	for letter := range strings.SplitSeq("bcdefghijklmnop", "") {
		etag := other.must("PUT", "k", "", strings.Repeat(letter, size)).header.Get("Etag")
		if letter < "i" {
			client.must("GET", "", "list-type=2", "")
		} else {
			client.must("HEAD", "k", "", "", "If-Match", etag)
		}
		for from := 0; from < size; from += piece {
			if got := client.must("GET", "k", "", "", "Range", fmt.Sprintf("bytes=%d-%d", from, from+9)); got.body != strings.Repeat(letter, 10) {
				t.Errorf("version %s has %q at %d", letter, got.body, from)
			}
		}
	}
	done.Store(true)
	readers.Wait()
	if whole.Load() == 0 {
		t.Error("no read ended well")
	}
}

func TestAReadOfAnEarlierVersionOutlastsItsDamagedCopy(t *testing.T) {
	need.Long(t)
	t.Setenv("AWS_CA_BUNDLE", "")
	around := newWeather(1)
	_, client, other := sidecarBefore(t, s3test.StartMinIO(t), "behind", "", around)
	want := strings.Repeat("a", 300_000)
	id := client.must("PUT", "k", "", want).header.Get("X-Amz-Version-Id")
	client.must("GET", "k", "", "")
	other.must("PUT", "k", "", "later")
	around.flipBits(400_000)
	for range 2 {
		got := client.must("GET", "k", "versionId="+id, "")
		if got.body != want {
			t.Errorf("got %d bytes, which are not that version's", len(got.body))
		}
	}
}
