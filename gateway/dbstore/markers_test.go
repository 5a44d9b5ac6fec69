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
			key, missing, overMarker := fmt.Sprint("key", i), 204, overMarker
			if c.header == "If-Match" {
				missing, overMarker = 404, 404
			}
			q.want(missing, "DELETE", key, "", c.header, c.wrong)
			id := q.want(200, "PUT", key, "x").version()
			right := q.want(200, "HEAD", key, "").Get(c.of)
			for query, element := range map[string]string{"": "", "?versionId=" + id: "<VersionId>" + id + "</VersionId>"} {
				q.want(412, "DELETE", key+query, "", c.header, c.wrong)
				many := fmt.Sprintf("<Delete><Object><Key>%s</Key>%s<%s>%s</%[3]s></Object></Delete>", key, element, c.element, c.wrong)
				same(t, many, q.want(200, "POST", "?delete", many).all("Code"), "PreconditionFailed")
			}
			q.want(204, "DELETE", key, "", c.header, right)
			q.want(404, "HEAD", key, "")
			q.want(overMarker, "DELETE", key, "", c.header, right)
			q.want(404, "DELETE", key, "", "If-Match", "*")
			many := "<Delete><Object><Key>" + key + "</Key><ETag>*</ETag></Object></Delete>"
			same(t, many, q.want(200, "POST", "?delete", many).all("Code"), "NoSuchKey")
			q.want(204, "DELETE", key+"?versionId="+id, "", c.header, right)
			q.want(404, "HEAD", key+"?versionId="+id, "")
			q.want(missing, "DELETE", key+"?versionId="+id, "", c.header, right)
		}
	}
}

func TestAnEmptyVersionOrConditionIsRefusedAndChangesNothing(t *testing.T) {
	q := newRequests(t)
	id := q.want(200, "PUT", "key", "x").version()
	upload := "key?uploadId=" + q.want(200, "POST", "key?uploads", "").all("UploadId")
	const source, tags = "X-Amz-Copy-Source", "<Tagging><TagSet/></Tagging>"
	for _, request := range [][]string{
		{"DELETE", "key?versionId=", ""},
		{"DELETE", "key?versionId", ""},
		{"GET", "key?versionId=", ""},
		{"HEAD", "key?versionId=", ""},
		{"GET", "key?attributes&versionId=", "", "X-Amz-Object-Attributes", "ETag"},
		{"PUT", "key?tagging&versionId=", tags},
		{"DELETE", "key?tagging&versionId=", ""},
		{"PUT", "copy", "", source, "data/key?versionId="},
		{"PUT", "copy", "", source, "data/key", source + "-If-Match", ""},
		{"PUT", "copy", "", source, "data/key", source + "-If-Unmodified-Since", ""},
		{"PUT", upload + "&partNumber=1", "", source, "data/key", source + "-Range", ""},
		{"PUT", "key", "y", "If-Match", ""},
		{"DELETE", "key", "", "If-Match", ""},
		{"DELETE", "key", "", "X-Amz-If-Match-Size", ""},
		{"DELETE", "key", "", "X-Amz-If-Match-Last-Modified-Time", ""},
		{"DELETE", "key", "", "X-Amz-Expected-Bucket-Owner", ""},
		{"DELETE", upload, "", "X-Amz-If-Match-Initiated-Time", ""},
	} {
		q.want(400, request[0], request[1], request[2], request[3:]...)
	}
	for _, element := range []string{"VersionId", "ETag", "Size", "LastModifiedTime"} {
		many := "<Delete><Object><Key>key</Key><" + element + "/></Object></Delete>"
		same(t, many, q.want(200, "POST", "?delete", many).all("Code"), "InvalidArgument")
	}
	same(t, "the versions", q.want(200, "GET", "?versions", "").all("VersionId"), id)
	q.want(204, "DELETE", upload, "")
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
