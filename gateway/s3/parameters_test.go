package s3_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// putReport stores the object that wantReport expects.
func putReport(t *testing.T, store objectstore.Store) {
	t.Helper()
	if _, err := store.Put(t.Context(), "report", objectstore.Bytes([]byte("the report")), nil); err != nil {
		t.Fatal(err)
	}
}

func wantReport(t *testing.T, store objectstore.Store, after string) {
	t.Helper()
	if data, _, err := objectstore.ReadAll(t.Context(), store, "report"); string(data) != "the report" {
		t.Errorf("after %s, the object is %q: %v", after, data, err)
	}
}

// If this fails after an upgrade of the SDK, add the new operation's parameter to the subresources in route.go.
func TestNoOperationOfTheSDKIsTakenForAnother(t *testing.T) {
	store, observed := memory.New(nil), make(chan string, 1)
	e := start(t, store, s3.Options{Observe: func(o s3.Observation) { observed <- o.Operation }})
	count := 0
	for name, send := range s3test.Operations(e.client(), testBucket, "report") {
		if name == "ListDirectoryBuckets" { // the SDK cannot sign it for an endpoint other than Amazon's
			continue
		}
		count++
		putReport(t, store)
		err := send(t.Context())
		if err != nil && !strings.Contains(err.Error(), "StatusCode") {
			t.Fatalf("%s was not sent: %v", name, err)
		}
		switch taken := <-observed; {
		case taken == name:
			continue
		case name == "WriteGetObjectResponse" && err != nil: // its path is no bucket's name
		case !strings.Contains(taken, "?") || strings.HasSuffix(taken, "?unknown"):
			t.Errorf("%s is taken for %q", name, taken)
		}
		wantReport(t, store, name)
	}
	if count < 100 {
		t.Errorf("only %d operations were found", count)
	}
}

func TestAChangeWithAnUndefinedParameterIsRefused(t *testing.T) {
	store := memory.New(nil)
	e := start(t, store, s3.Options{Anonymous: true})
	putReport(t, store)
	for _, request := range []string{
		"PUT /report?future", "PUT /report?x-id=PutObject&future=1", "PUT /report?uploads", "PUT /report?versionId=1",
		"PUT /report?tagging&future", "PUT /report?uploadId=1&partNumber=1&future",
		"DELETE /report?future", "DELETE /report?uploads", "DELETE /report?partNumber=1", "DELETE /report?tagging&future",
		"POST /report?uploads&future", "POST ?delete&future", "PUT ?future", "DELETE ?future", "DELETE ?cors&future",
	} {
		method, target, _ := strings.Cut(request, " ")
		if got := do(t, plain(t, e, method, "/"+testBucket+target, strings.NewReader("other bytes"))); got.status != http.StatusNotImplemented {
			t.Errorf("%s: %d %s", request, got.status, got.body)
		}
		wantReport(t, store, request)
	}
}

func TestParametersThatSelectNoOperationAreAccepted(t *testing.T) {
	e := start(t, memory.New(nil), s3.Options{Anonymous: true})
	for _, request := range []string{
		"PUT ?x-id=PutObject", "PUT ?x-user=ada", "PUT ?Content-Type=a%2Fb&Cache-Control=no-cache", "PUT ?response-content-type=a",
		"GET ?v=2", "HEAD ?_=1700000000", "DELETE ?x-user=ada",
	} {
		method, query, _ := strings.Cut(request, " ")
		if got := do(t, plain(t, e, method, "/"+testBucket+"/key"+query, nil)); got.status >= http.StatusMultipleChoices {
			t.Errorf("%s: %d %s", request, got.status, got.body)
		}
	}
}
