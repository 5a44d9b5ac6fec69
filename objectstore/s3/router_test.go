package s3_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// routedStore returns a store at http://store.test. refuse may answer a request in place of the server, which checks the
// body of each write.
func routedStore(t *testing.T, region string, refuse func(http.ResponseWriter, *http.Request) bool) *s3.Store {
	t.Helper()
	for name, value := range map[string]string{"AWS_CA_BUNDLE": "", "AWS_REGION": "", "AWS_DEFAULT_REGION": "", "AWS_CONFIG_FILE": os.DevNull} {
		t.Setenv(name, value)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch {
		case refuse(w, r):
		case r.URL.Query().Has("list-type"):
			fmt.Fprint(w, "<ListBucketResult><Name>bucket</Name></ListBucketResult>")
		case !strings.Contains(string(body), "content"):
			t.Errorf("the server got %q", body)
		}
	}))
	t.Cleanup(server.Close)
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
	}
	s, err := s3.New(t.Context(), s3.Options{
		Bucket: "bucket", Endpoint: "http://store.test", Region: region, AccessKeyID: "access", SecretAccessKey: "secret",
		HTTPClient: &http.Client{Transport: &http.Transport{DialContext: dial}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func writeContent(ctx context.Context, s *s3.Store) error {
	_, err := s.Put(ctx, "object", objectstore.Bytes([]byte("content")), nil)
	return err
}

func TestAnEndpointIsAddressedAsItsServerRequires(t *testing.T) {
	for _, c := range []struct{ host, code string }{
		{"store.test", "NoSuchBucket"}, {"bucket.store.test", "SecondLevelDomainForbidden"}, {"bucket.store.test", "AccessDenied"},
	} {
		refusals := 0
		s := routedStore(t, "us-east-1", func(w http.ResponseWriter, r *http.Request) bool {
			if r.Host != c.host {
				refusals++
				http.Error(w, "<Error><Code>"+c.code+"</Code></Error>", http.StatusForbidden)
			}
			return r.Host != c.host
		})
		if err := errors.Join(writeContent(t.Context(), s), writeContent(t.Context(), s)); err != nil || refusals > 1 {
			t.Errorf("%+v: %v, after %d refusals", c, err, refusals)
		}
	}
}

func TestARegionIsFollowedUnlessOneWasChosen(t *testing.T) {
	inEurope := func(w http.ResponseWriter, r *http.Request) bool {
		if strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/") {
			return false
		}
		w.Header().Set("X-Amz-Bucket-Region", "eu-west-1")
		http.Error(w, "<Error><Code>PermanentRedirect</Code></Error>", http.StatusMovedPermanently)
		return true
	}
	if err := writeContent(t.Context(), routedStore(t, "", inEurope)); err != nil {
		t.Errorf("without a region: %v", err)
	}
	if err := writeContent(t.Context(), routedStore(t, "us-west-2", inEurope)); !errors.Is(err, objectstore.ErrRedirected) {
		t.Errorf("with a wrong region: %v", err)
	}
}
