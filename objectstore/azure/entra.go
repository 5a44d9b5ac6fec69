package azure

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"

	"github.com/stardustdb/stardust/internal/base/redact"
	"github.com/stardustdb/stardust/internal/store/wire"
	"github.com/stardustdb/stardust/objectstore"
)

// entraInEnvironment reports whether the environment names an identity, or the way to one. The
// default chain is not tried otherwise: it would ask the machine's metadata service.
func entraInEnvironment() bool {
	return os.Getenv("AZURE_CLIENT_ID") != "" || os.Getenv("AZURE_TOKEN_CREDENTIALS") != ""
}

// defaultCredential returns azidentity's chain: the environment, a workload or managed identity,
// and the login of Azure's command line.
func defaultCredential(transport policy.Transporter, secrets *redact.Secrets) (azcore.TokenCredential, error) {
	secrets.Add(os.Getenv("AZURE_CLIENT_SECRET"), os.Getenv("AZURE_CLIENT_CERTIFICATE_PASSWORD"), os.Getenv("AZURE_PASSWORD"))
	chain, err := azidentity.NewDefaultAzureCredential(&azidentity.DefaultAzureCredentialOptions{
		Transport: transport, Telemetry: policy.TelemetryOptions{Disabled: true},
		// Microsoft's public service knows no private authority, and may be out of reach.
		DisableInstanceDiscovery: os.Getenv("AZURE_AUTHORITY_HOST") != "",
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", objectstore.ErrUnauthenticated, err)
	}
	return chain, nil
}

// sdkRenewalLead is how long before a token's end the SDK asks for the next, within a request.
const sdkRenewalLead = 5 * time.Minute

// leasedCredential renews tokens in the background. The SDK calls it from one goroutine at a time.
type leasedCredential struct {
	inner azcore.TokenCredential
	lease *wire.Lease[azcore.AccessToken]
	ends  time.Time // of the token that the SDK has
}

// GetToken implements azcore.TokenCredential.
func (c *leasedCredential) GetToken(ctx context.Context, options policy.TokenRequestOptions) (azcore.AccessToken, error) {
	refused := options.Claims != "" || time.Until(c.ends) > sdkRenewalLead
	if c.ends.IsZero() || refused {
		c.lease = wire.NewLease(func(ctx context.Context) (azcore.AccessToken, time.Time, error) {
			token, err := c.inner.GetToken(ctx, options)
			options.Claims = "" // they answer one challenge
			return token, token.ExpiresOn, err
		})
	}
	token, err := c.lease.Get(ctx)
	c.ends = token.ExpiresOn
	token.RefreshOn = time.Time{} // or an early question would pass for a refusal
	return token, err
}

// redactingCredential registers tokens as secrets to redact, and gives errors their kind.
type redactingCredential struct {
	inner   azcore.TokenCredential
	secrets *redact.Secrets
}

// GetToken implements azcore.TokenCredential.
func (c redactingCredential) GetToken(ctx context.Context, options policy.TokenRequestOptions) (azcore.AccessToken, error) {
	var unanswered atomic.Bool
	token, err := c.inner.GetToken(traceAnswers(ctx, &unanswered), options)
	c.secrets.Add(token.Token)
	if err == nil || ctx.Err() != nil {
		return token, err
	}
	told := &tokenError{err}
	failed, ok := errors.AsType[*azidentity.AuthenticationFailedError](err)
	if wire.IsBroken(err) || ok && (failed.RawResponse == nil && unanswered.Load() || failed.RawResponse != nil && busy(failed.RawResponse.StatusCode)) {
		return token, objectstore.Transient(told, 0)
	}
	return token, fmt.Errorf("%w: %w", objectstore.ErrUnauthenticated, told)
}

func busy(status int) bool {
	return status == http.StatusTooManyRequests || status >= http.StatusInternalServerError
}

// traceAnswers returns a context that notes whether its last request is without an answer that a
// retry might bring. azidentity keeps only the text of such a failure.
func traceAnswers(ctx context.Context, unanswered *atomic.Bool) context.Context {
	recordOutcome := func(err error) { unanswered.Store(err == nil || errors.Is(err, io.EOF) || wire.IsBroken(err)) }
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn:              func(string) { unanswered.Store(true) },
		DNSDone:              func(info httptrace.DNSDoneInfo) { recordOutcome(info.Err) },
		TLSHandshakeDone:     func(_ tls.ConnectionState, err error) { recordOutcome(err) },
		GotFirstResponseByte: func() { unanswered.Store(false) },
	})
}

// tokenError says in a line what azidentity's error says in many.
type tokenError struct{ err error }

func (e *tokenError) Error() string {
	words := strings.Fields(e.err.Error())
	return "no token from Entra: " + strings.Join(slices.DeleteFunc(words, func(word string) bool { return strings.Trim(word, "-") == "" }), " ")
}

func (e *tokenError) Unwrap() error { return e.err }
