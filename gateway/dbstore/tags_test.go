package dbstore_test

import (
	"strings"
	"testing"
)

func tagging(key string) string {
	return "<Tagging><TagSet><Tag><Key>" + key + "</Key><Value>v</Value></Tag></TagSet></Tagging>"
}

func TestTagsChangeNothingElse(t *testing.T) {
	q := newRequests(t)
	q.want(200, "PUT", "put", "x")
	q.want(200, "PUT", "folder/", "")
	q.complete(200, "parts", []string{"a", "b"}, nil)
	if _, err := q.db.Tree().Put("data/other", strings.NewReader("x"), nil); err != nil {
		t.Fatal(err)
	}
	before := q.want(200, "GET", "?versions", "").body
	for _, key := range []string{"put", "folder/", "parts", "other"} {
		q.want(200, "PUT", key+"?tagging", tagging("first"))
		q.want(200, "PUT", key+"?tagging", tagging("second"))
		same(t, key, q.want(200, "GET", key+"?tagging", "").all("Key"), "second")
		same(t, "count", q.want(200, "HEAD", key, "").Get("X-Amz-Tagging-Count"), "1")
	}
	q.want(204, "DELETE", "parts?tagging", "")
	same(t, "count", q.want(200, "GET", "parts", "").Get("X-Amz-Tagging-Count"), "")
	same(t, "versions, with ETags and times", q.want(200, "GET", "?versions", "").body, before)
}

func TestAnEarlierVersionKeepsItsLastTags(t *testing.T) {
	q := newRequests(t)
	first := q.want(200, "PUT", "a", "one", "X-Amz-Tagging", "written=1").version()
	q.want(200, "PUT", "a?tagging", tagging("later"))
	for _, content := range []string{"two", "one"} { // by a writer that leaves the attributes
		if _, err := q.db.Tree().Put("data/a", strings.NewReader(content), nil); err != nil {
			t.Fatal(err)
		}
	}
	if q.want(200, "HEAD", "a", "").version() == first {
		t.Error("new content has the id of the tagged version")
	}
	q.want(200, "PUT", "a", "three")
	same(t, "tags", q.want(200, "GET", "a?tagging&versionId="+first, "").all("Key"), "later")
	q.want(204, "DELETE", "a?versionId="+first, "")
	q.want(404, "GET", "a?versionId="+first, "")
}
