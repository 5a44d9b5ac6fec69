package dbstore_test

import (
	"crypto/md5"
	"fmt"
	"strings"
	"testing"
)

// Last-Modified is the time of a version's commit, by which sync tools go.
func TestWritingTheSameAgainMakesAVersion(t *testing.T) {
	q := newRequests(t)
	for name, write := range map[string]func() reply{
		"put":    func() reply { return q.want(200, "PUT", "a", "same") },
		"folder": func() reply { return q.want(200, "PUT", "f/", "") },
		"parts":  func() reply { return q.complete(200, "b", []string{"sa", "me"}, nil) },
		"copy": func() reply {
			return q.want(200, "PUT", "self", "", "X-Amz-Copy-Source", "data/self", "X-Amz-Metadata-Directive", "REPLACE")
		},
	} {
		q.want(200, "PUT", "self", "same")
		if first, second := write().version(), write().version(); first == second || !strings.HasPrefix(second, fmt.Sprint(q.revision(), ".")) {
			t.Errorf("%s: the versions %s and %s at revision %d", name, first, second, q.revision())
		}
	}
}

func TestEveryWriteTakesEveryCondition(t *testing.T) {
	q := newRequests(t)
	q.want(200, "PUT", "source", "new")
	old := md5ETag("old")
	for _, c := range []struct {
		header         []string
		there, missing int
	}{
		{[]string{"If-Match", "*"}, 200, 404},
		{[]string{"If-Match", old}, 200, 404},
		{[]string{"If-Match", `"other", ` + old}, 200, 404},
		{[]string{"If-Match", `"other"`}, 412, 404},
		{[]string{"If-Match", "W/" + old}, 412, 404},
		{[]string{"If-None-Match", "*"}, 412, 200},
		{[]string{"If-None-Match", old}, 412, 200},
		{[]string{"If-None-Match", `"other"`}, 200, 200},
		{[]string{"If-Match", old, "If-None-Match", "*"}, 412, 404},
		{[]string{"If-Match", "*", "If-None-Match", `"other"`}, 200, 404},
	} {
		for _, write := range []func(int){
			func(status int) { q.want(status, "PUT", "a", "new", c.header...) },
			func(status int) {
				q.want(status, "PUT", "a", "", append([]string{"X-Amz-Copy-Source", "data/source"}, c.header...)...)
			},
			func(status int) { q.complete(status, "a", []string{"new"}, nil, c.header...) },
		} {
			q.want(204, "DELETE", "a", "")
			write(c.missing)
			q.want(200, "PUT", "a", "old")
			write(c.there)
			same(t, fmt.Sprint(c), q.want(200, "GET", "a", "").body, map[int]string{200: "new", 412: "old"}[c.there])
		}
	}
}

func TestPartsAreKnownAfterTheUpload(t *testing.T) {
	q := newRequests(t)
	q.complete(200, "a", []string{"one", "three"}, []string{"emyG8Q==", "RsXY9Q=="})
	one, three := md5.Sum([]byte("one")), md5.Sum([]byte("three"))
	etag := fmt.Sprintf(`"%x-2"`, md5.Sum(append(one[:], three[:]...)))
	part := q.want(206, "GET", "a?partNumber=2", "", "X-Amz-Checksum-Mode", "ENABLED")
	same(t, "the part", part.body+part.Get("X-Amz-Checksum-Crc32")+part.Get("ETag"), "threeRsXY9Q=="+etag)
	for marker, want := range map[string]string{"0": "2 1 3 emyG8Q== true", "1": "2 2 5 RsXY9Q== false", "9": "2    false"} {
		got := q.want(200, "GET", "a?attributes", "", "X-Amz-Object-Attributes", "ObjectParts", "X-Amz-Max-Parts", "1", "X-Amz-Part-Number-Marker", marker)
		same(t, marker, strings.Join([]string{got.all("PartsCount"), got.all("PartNumber"), got.all("Size"), got.all("ChecksumCRC32"), got.all("IsTruncated")}, " "), want)
	}
	if _, err := q.db.Tree().Put("data/a", strings.NewReader("8 others"), nil); err != nil {
		t.Fatal(err)
	}
	if q.want(200, "HEAD", "a", "").Get("ETag") == etag {
		t.Error("other content of the same size has the ETag of the parts")
	}
}
