package azure_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"

	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/azure"
)

// entra returns a store whose server is also its authority, which knows one client's secret. The
// chain has only the environment's credential, and its client can reach nothing but that server.
func entra(t *testing.T, secret string) *azure.Store {
	t.Helper()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		base := "https://" + r.Host + "/tenant"
		switch {
		case r.FormValue("client_secret") == "meets-an-outage":
			panic(http.ErrAbortHandler)
		case strings.HasSuffix(r.URL.Path, "/openid-configuration"):
			fmt.Fprintf(w, `{"token_endpoint":%q,"authorization_endpoint":%q,"issuer":%q}`, base+"/token", base+"/authorize", base+"/v2.0")
		case r.URL.Path != "/tenant/token":
			if r.Header.Get("Authorization") != "Bearer the-token" {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			w.WriteHeader(http.StatusAccepted)
		case r.FormValue("client_secret") == "the-right-secret" && strings.Contains(r.FormValue("scope"), "https://storage.azure.com/"):
			fmt.Fprint(w, `{"access_token":"the-token","token_type":"Bearer","expires_in":3600}`)
		default:
			w.WriteHeader(http.StatusUnauthorized)
			fmt.Fprintf(w, `{"error":"invalid_client","error_description":"not %s"}`, r.FormValue("client_secret"))
		}
	}))
	t.Cleanup(server.Close)
	for name, value := range map[string]string{
		"AZURE_TOKEN_CREDENTIALS": "EnvironmentCredential", "AZURE_AUTHORITY_HOST": server.URL, "AZURE_REGIONAL_AUTHORITY_NAME": "",
		"AZURE_TENANT_ID": "tenant", "AZURE_CLIENT_ID": "client", "AZURE_CLIENT_SECRET": secret, azure.KeyVariable: "", azure.SASVariable: "",
	} {
		t.Setenv(name, value)
	}
	client := server.Client()
	client.Transport.(*http.Transport).DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != server.Listener.Addr().String() {
			t.Errorf("a request to %s", address)
			return nil, errors.ErrUnsupported
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	store, err := azure.New(azure.Options{Container: "container", Account: "account", Endpoint: server.URL, HTTPClient: client})
	if err != nil {
		t.Fatal(err)
	}
	return store
}

func TestAnIdentityInTheEnvironmentGetsATokenFromEntra(t *testing.T) {
	if err := entra(t, "the-right-secret").Delete(t.Context(), "k"); err != nil {
		t.Error(err)
	}
}

func TestARefusalByEntraIsOneLineWithoutTheSecret(t *testing.T) {
	err := entra(t, "a-wrong-secret").Delete(t.Context(), "k")
	if !errors.Is(err, objectstore.ErrUnauthenticated) || objectstore.IsTransient(err) {
		t.Fatal(err)
	}
	if text := err.Error(); !strings.Contains(text, "invalid_client") || strings.Contains(text, "a-wrong-secret") || strings.Contains(text, "\n") {
		t.Error(text)
	}
}

func TestAnAuthorityThatDoesNotAnswerIsAnOutage(t *testing.T) {
	need.NoRace(t) // azidentity repeats the request for ten seconds
	if err := entra(t, "meets-an-outage").Delete(t.Context(), "k"); !objectstore.IsTransient(err) {
		t.Error(err)
	}
}

// numbered hands out the tokens 1, 2 and so on.
type numbered struct{ last atomic.Int64 }

func (n *numbered) GetToken(context.Context, policy.TokenRequestOptions) (azcore.AccessToken, error) {
	return azcore.AccessToken{Token: fmt.Sprint(n.last.Add(1)), ExpiresOn: time.Now().Add(time.Hour)}, nil
}

func TestACallWhoseTokenHasExpiredIsSentAgainWithANewOne(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); r.Header.Get("Authorization") == "Bearer 2" && string(body) == "data" {
			w.Header().Set("Etag", `"e"`)
			w.WriteHeader(http.StatusCreated)
			return
		}
		w.Header().Set("WWW-Authenticate", "Bearer authorization_uri=https://"+r.Host+"/tenant/oauth2/authorize resource_id=https://storage.azure.com")
		w.Header().Set("X-Ms-Error-Code", "InvalidAuthenticationInfo")
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer server.Close()
	store, err := azure.New(azure.Options{Container: "container", Account: "account", Endpoint: server.URL, HTTPClient: server.Client(), Credential: new(numbered)})
	if err == nil {
		_, err = retry.New(store, &retry.Options{MaxRetries: 1}).Put(t.Context(), "k", objectstore.Bytes([]byte("data")), nil)
	}
	if err != nil {
		t.Error(err)
	}
}

// slowAuthority takes a minute for each token.
type slowAuthority struct{ numbered }

func (a *slowAuthority) GetToken(ctx context.Context, options policy.TokenRequestOptions) (azcore.AccessToken, error) {
	<-time.After(time.Minute)
	return a.numbered.GetToken(ctx, options)
}

// lastToken accepts every request.
type lastToken string

func (l *lastToken) RoundTrip(r *http.Request) (*http.Response, error) {
	*l = lastToken(r.Header.Get("Authorization"))
	return &http.Response{StatusCode: http.StatusAccepted, Header: http.Header{}, Body: http.NoBody, Request: r}, nil
}

func TestATokenIsRenewedInTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent lastToken
		store, err := azure.New(azure.Options{
			Container: "container", Account: "account", Endpoint: "https://localhost",
			HTTPClient: &http.Client{Transport: &sent}, Credential: new(slowAuthority),
		})
		kit.Must(t, err)
		kit.Must(t, store.Delete(t.Context(), "k"))
		for minute := range 70 {
			began := <-time.After(time.Minute)
			if err := store.Delete(t.Context(), "k"); err != nil || time.Since(began) > 0 {
				t.Errorf("a call in minute %d took %v: %v", minute, time.Since(began), err)
			}
		}
		if sent != "Bearer 2" {
			t.Errorf("the last call had %q", sent)
		}
	})
}
