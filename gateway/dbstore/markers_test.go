package dbstore_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
)

func TestAReadOfADeletedObjectNamesItsMarker(t *testing.T) {
	q := newRequests(t)
	q.want(200, "PUT", "dir/a", "x")
	marker := q.want(204, "DELETE", "dir/a", "").version()
	head := q.want(404, "HEAD", "dir/a", "")
	same(t, "the marker", head.Get("X-Amz-Delete-Marker")+head.version(), "true"+marker)
	same(t, "no marker", q.want(404, "HEAD", "dir/b", "").Get("X-Amz-Delete-Marker"), "")
}

func TestEveryDeleteTakesEveryCondition(t *testing.T) {
	for _, enabled := range []bool{false, true} {
		q, overMarker := newRequests(t), 204
		if enabled {
			q.want(200, "PUT", "?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
			overMarker = 412
		}
		for i, c := range []struct{ header, element, of, wrong string }{
			{"If-Match", "ETag", "ETag", "other"},
			{"X-Amz-If-Match-Size", "Size", "Content-Length", "9"},
			{"X-Amz-If-Match-Last-Modified-Time", "LastModifiedTime", "Last-Modified", "Thu, 01 Jan 2015 00:00:00 GMT"},
		} {
			key := fmt.Sprint("key", i)
			q.want(204, "DELETE", key, "", c.header, c.wrong)
			id := q.want(200, "PUT", key, "x").version()
			right := q.want(200, "HEAD", key, "").Get(c.of)
			for _, version := range []string{"", id} {
				q.want(412, "DELETE", key+"?versionId="+version, "", c.header, c.wrong)
				many := fmt.Sprintf("<Delete><Object><Key>%s</Key><VersionId>%s</VersionId><%s>%s</%[3]s></Object></Delete>", key, version, c.element, c.wrong)
				same(t, many, q.want(200, "POST", "?delete", many).all("Code"), "PreconditionFailed")
			}
			q.want(204, "DELETE", key, "", c.header, right)
			q.want(404, "HEAD", key, "")
			q.want(overMarker, "DELETE", key, "", c.header, c.wrong)
			q.want(204, "DELETE", key, "", "If-Match", "*")
			q.want(204, "DELETE", key+"?versionId="+id, "", c.header, right)
			q.want(404, "HEAD", key+"?versionId="+id, "")
			q.want(204, "DELETE", key+"?versionId="+id, "", c.header, c.wrong)
		}
	}
}

func TestVersionsAreDeletedPageByPageOrAllAtOnce(t *testing.T) {
	q := newRequests(t)
	fill := func() (ids []string) {
		for range 5 {
			ids = append(ids, q.want(200, "PUT", "a", "x").version())
		}
		return ids
	}
	fill()
	for after, more := "", true; more; {
		page := q.want(200, "GET", "?versions&max-keys=2"+after, "")
		for id := range strings.FieldsSeq(page.all("VersionId")) {
			q.want(204, "DELETE", "a?versionId="+id, "")
		}
		after, more = "&key-marker=a&version-id-marker="+page.all("NextVersionIdMarker"), page.all("IsTruncated") == "true"
	}
	same(t, "left after pages", q.want(200, "GET", "?versions", "").all("VersionId"), "")
	var deleting sync.WaitGroup
	for _, id := range fill() {
		deleting.Go(func() { q.want(204, "DELETE", "a?versionId="+id, "") })
		deleting.Go(func() { q.want(200, "GET", "?versions", "") })
	}
	deleting.Wait()
	same(t, "left", q.want(200, "GET", "?versions", "").all("VersionId"), "")
}

func TestPagesOfManyVersionsAddUpToTheWholeList(t *testing.T) {
	q := newRequests(t)
	var ids []string
	for _, key := range []string{"a/beneath", "a", "b"} {
		for i := range 20 {
			ids = append(ids, q.want(200, "PUT", key, fmt.Sprint(i)).version())
			if i%7 == 5 && key != "a/beneath" || i == 19 {
				ids = append(ids, q.want(204, "DELETE", key, "").version())
			}
		}
	}
	whole := q.want(200, "GET", "?versions", "").all("VersionId")
	same(t, "the versions", fmt.Sprint(slices.Sorted(strings.FieldsSeq(whole))), fmt.Sprint(slices.Sorted(slices.Values(ids))))
	for _, size := range []int{1, 2, 9, 22, 23, 24} {
		var got []string
		for after, more := "", true; more; {
			page := q.want(200, "GET", fmt.Sprint("?versions&max-keys=", size, after), "")
			got = append(got, page.all("VersionId"))
			after, more = "&key-marker="+page.all("NextKeyMarker")+"&version-id-marker="+page.all("NextVersionIdMarker"), page.all("IsTruncated") == "true"
		}
		same(t, fmt.Sprint("pages of ", size), strings.Join(got, " "), whole)
	}
}
