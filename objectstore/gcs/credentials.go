package gcs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/google"

	"github.com/stardustdb/stardust/internal/base/redact"
	"github.com/stardustdb/stardust/internal/store/wire"
	"github.com/stardustdb/stardust/objectstore"
)

// tokenSource returns the source of the options, or else a new one of the default credentials.
func tokenSource(ctx context.Context, o Options, secrets *redact.Secrets) (oauth2.TokenSource, error) {
	if o.Tokens != nil {
		return o.Tokens, nil
	}
	credentials, err := findCredentials(ctx, o.CredentialsJSON)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", objectstore.ErrUnauthenticated, err)
	}
	var file struct {
		RefreshToken string `json:"refresh_token"`
		ClientSecret string `json:"client_secret"`
	}
	_ = json.Unmarshal(credentials.JSON, &file) // a machine's own credentials have no file
	secrets.Add(file.RefreshToken, file.ClientSecret)
	return credentials.TokenSource, nil
}

// findCredentials returns the credentials in a file's content, or for nil the default ones.
func findCredentials(ctx context.Context, file []byte) (*google.Credentials, error) {
	if file == nil {
		return google.FindDefaultCredentials(ctx, scope)
	}
	var head struct{ Type google.CredentialsType }
	if json.Unmarshal(file, &head) != nil {
		return nil, errors.New("the credentials are not a JSON object with a type")
	}
	return google.CredentialsFromJSONWithType(ctx, file, head.Type, scope)
}

// newToken returns a token and its end. It asks a new source, since a used one repeats its token until the last seconds.
func newToken(ctx context.Context, o Options, secrets *redact.Secrets) (*oauth2.Token, time.Time, error) {
	source, err := tokenSource(ctx, o, secrets)
	if err != nil {
		return nil, time.Time{}, err
	}
	token, err := source.Token()
	if err != nil {
		return nil, time.Time{}, err
	}
	secrets.Add(token.AccessToken, token.RefreshToken)
	return token, token.Expiry, nil
}

// bearer adds a token to each request.
type bearer struct {
	tokens *wire.Lease[*oauth2.Token]
	next   http.RoundTripper
}

// RoundTrip implements http.RoundTripper. The refusal of a token is an error, which is transient if there is a new one.
func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	token, err := b.tokens.Get(r.Context())
	if err != nil {
		if r.Body != nil {
			_ = r.Body.Close() // as a RoundTripper must
		}
		return nil, err
	}
	r = r.Clone(r.Context())
	token.SetAuthHeader(r)
	answer, err := b.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if answer.StatusCode == http.StatusUnauthorized {
		wasSent := func(t *oauth2.Token) bool { return t.AccessToken == token.AccessToken }
		return nil, b.tokens.Refused(r.Context(), wasSent, refusal(answer))
	}
	b.tokens.Accepted()
	return answer, nil
}
