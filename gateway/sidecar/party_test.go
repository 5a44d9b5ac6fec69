package sidecar

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go/encoding/httpbinding"

	"github.com/stardustdb/stardust/internal/testing/s3test"
)

// withoutReuse opens a connection for each request, and sends no body after a refusal. MinIO
// resets the connection then, unannounced, and that may overtake its answer.
type withoutReuse struct{}

func (withoutReuse) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Close = true
	if r.ContentLength > 0 {
		r.Header.Set("Expect", "100-continue")
	}
	return patient.RoundTrip(r)
}

var patient = &http.Transport{ExpectContinueTimeout: time.Minute}

// party makes S3's requests of one bucket, or of a prefix of it, without an SDK's defaults.
type party struct {
	t                        *testing.T
	endpoint, bucket, prefix string
	keys                     aws.Credentials
	link                     http.RoundTripper // nil means withoutReuse
	throttler                *throttler        // between this party and the bucket, if there is one
	// ordinals number the ids, ETags and times that differ from bucket to bucket.
	ordinals map[string]int
}

func serverParty(t *testing.T, server *s3test.Server, bucket, prefix string) *party {
	return &party{t: t, endpoint: server.Endpoint, bucket: bucket, prefix: prefix, keys: aws.Credentials{AccessKeyID: s3test.AccessKey, SecretAccessKey: s3test.SecretKey}}
}

func sidecarParty(t *testing.T, endpoint string) *party {
	return &party{t: t, endpoint: endpoint, bucket: "mirror", keys: aws.Credentials{AccessKeyID: accessKey, SecretAccessKey: secretKey}}
}

// answered is what a party was told.
type answered struct {
	status int
	header http.Header
	body   string
}

// texts returns the texts of the elements of a name.
func (a answered) texts(name string) (all []string) {
	for _, match := range regexp.MustCompile("<"+name+">([^<]*)<").FindAllStringSubmatch(a.body, -1) {
		all = append(all, match[1])
	}
	return all
}

func (a answered) text(name string) string { return append(a.texts(name), "")[0] }

// do makes a request, and repeats it if its throttler has refused it. headers are names and values in turn. The
// value "auto" stands for a digest of the body, and X-Amz-Trailer sends a CRC32 after it.
func (p *party) do(method, key, query, body string, headers ...string) answered {
	p.t.Helper()
	for {
		before := p.throttler.refusals()
		got, err := p.try(method, key, query, body, headers...)
		if err != nil {
			p.t.Fatalf("%s %s?%s: %v", method, key, query, err)
		}
		if got.status != http.StatusServiceUnavailable || p.throttler.refusals() == before {
			return got
		}
	}
}

func (p *party) try(method, key, query, body string, headers ...string) (answered, error) {
	md5Sum, shaSum := md5.Sum([]byte(body)), sha256.Sum256([]byte(body))
	digests := map[string][]byte{
		"Content-Md5": md5Sum[:], "X-Amz-Checksum-Sha256": shaSum[:],
		"X-Amz-Checksum-Crc32": binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(body))),
	}
	header := http.Header{"X-Amz-Content-Sha256": {hex.EncodeToString(shaSum[:])}}
	for pair := range slices.Chunk(headers, 2) {
		if pair[1] == "auto" {
			pair = []string{pair[0], base64.StdEncoding.EncodeToString(digests[pair[0]])}
		}
		header.Set(pair[0], pair[1])
	}
	if name := header.Get("X-Amz-Trailer"); name != "" {
		header.Set("X-Amz-Content-Sha256", "STREAMING-UNSIGNED-PAYLOAD-TRAILER")
		header.Set("X-Amz-Decoded-Content-Length", strconv.Itoa(len(body)))
		header.Set("Content-Encoding", "aws-chunked")
		body = fmt.Sprintf("%x\r\n%s\r\n0\r\n%s:%s\r\n\r\n", len(body), body, name, base64.StdEncoding.EncodeToString(digests["X-Amz-Checksum-Crc32"]))
	}
	target := p.endpoint + "/" + p.bucket
	if key != "" {
		target += "/" + httpbinding.EscapePath(p.prefix+key, false)
	}
	r, err := http.NewRequestWithContext(p.t.Context(), method, target+"?"+query, strings.NewReader(body))
	if err != nil {
		return answered{}, err
	}
	r.Header = header
	err = v4.NewSigner().SignHTTP(p.t.Context(), p.keys, r, header.Get("X-Amz-Content-Sha256"), "s3", s3test.Region, time.Now(),
		func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	if err != nil {
		return answered{}, err
	}
	r.Header.Set("Accept-Encoding", "identity")
	response, err := cmp.Or[http.RoundTripper](p.link, withoutReuse{}).RoundTrip(r)
	if err != nil {
		return answered{}, err
	}
	defer response.Body.Close()
	var data bytes.Buffer
	_, err = io.Copy(&data, response.Body)
	return answered{response.StatusCode, response.Header, data.String()}, err
}

// must is do for a request that succeeds.
func (p *party) must(method, key, query, body string, headers ...string) answered {
	p.t.Helper()
	got := p.do(method, key, query, body, headers...)
	if got.status/100 != 2 {
		p.t.Fatalf("%s %s?%s: %d %s", method, key, query, got.status, got.body)
	}
	return got
}

// source returns the x-amz-copy-source of a key.
func (p *party) source(key string) string {
	return p.bucket + "/" + httpbinding.EscapePath(p.prefix+key, false)
}

// versions returns the ids of a key's versions and delete markers.
func (p *party) versions(key string) []string {
	p.t.Helper()
	return p.must("GET", "", "versions&prefix="+url.QueryEscape(p.prefix+key), "").texts("VersionId")
}

// tags returns the texts of an object's tags, which MinIO gives in any order, or the error.
func (p *party) tags(key, query string) string {
	p.t.Helper()
	got := p.do("GET", key, "tagging"+query, "")
	if got.status != http.StatusOK {
		return got.text("Code")
	}
	return fmt.Sprint(slices.Sorted(slices.Values(append(got.texts("Key"), got.texts("Value")...))))
}

var (
	chance = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|\b[0-9a-f]{32}\b`)
	// Times, tokens and URLs are equal in no two runs, and the declaration's white space means nothing.
	incidental = regexp.MustCompile(`<(LastModified|Initiated|UploadId|\w*ContinuationToken|Location|Next\w*Marker|Name|Bucket)>[^<]*<|<\?xml[^>]*>\s*`)
)

// gist returns what must be equal in the answers of two buckets.
func (p *party) gist(a answered) string {
	lines := []string{strconv.Itoa(a.status)}
	for _, name := range slices.Sorted(maps.Keys(a.header)) {
		ofObject := slices.Contains([]string{"Etag", "Cache-Control", "Content-Disposition", "Content-Encoding", "Content-Range", "Content-Type", "Expires"}, name)
		ofRequest := slices.Contains([]string{"X-Amz-Request-Id", "X-Amz-Id-2", "X-Amz-Bucket-Region"}, name)
		if a.status < 300 && (ofObject || strings.HasPrefix(name, "X-Amz-") && !ofRequest) || name == "X-Amz-Delete-Marker" {
			lines = append(lines, name+": "+a.header.Get(name))
		}
	}
	switch {
	case a.status >= 300:
		lines = append(lines, a.text("Code"))
	case strings.HasPrefix(a.body, "<"):
		lines = append(lines, incidental.ReplaceAllString(strings.ReplaceAll(a.body, "&#34;", "&quot;"), "<$1><"))
	default:
		lines = append(lines, fmt.Sprintf("%d bytes, CRC %x", len(a.body), crc32.ChecksumIEEE([]byte(a.body))))
	}
	if p.ordinals == nil {
		p.ordinals = map[string]int{}
	}
	return chance.ReplaceAllStringFunc(strings.Join(lines, "\n"), func(id string) string {
		p.ordinals[id] = cmp.Or(p.ordinals[id], len(p.ordinals)+1)
		return fmt.Sprint("#", p.ordinals[id])
	})
}
