package serve

import (
	"fmt"
	"net/url"
	"slices"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/tokenfile"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/gateway/server"
)

// EnvToken is the environment variable that sets the token of a server without accounts.
const EnvToken = "STARDUST_TOKEN"

// serverToken is the token of a server without accounts. The zero value stands for a server that needs none.
type serverToken struct {
	secret string
	// source is the file or the variable that has the secret.
	source string
}

// needsToken reports whether other users could otherwise reach the server without logging in. A socket is
// private, unless a proxy is in front of it.
func (f *Flags) needsToken() bool {
	isReachable := len(f.proxies) > 0 || slices.ContainsFunc(f.listen, func(at string) bool { return at != "" })
	return isReachable && f.accounts == "" && !f.anonymous
}

// checkTokenVariable refuses a weak token before anything is created.
func (f *Flags) checkTokenVariable() error {
	if f.token == "" || !f.needsToken() {
		return nil
	}
	if err := tokenfile.Check(f.token); err != nil {
		return ui.Usagef("%s: %v", EnvToken, err)
	}
	return nil
}

// loadToken returns the server's token. database is the first one that it serves, as the user has named it.
func (f *Flags) loadToken(e *cli.Env, database string) (serverToken, error) {
	if !f.needsToken() {
		return serverToken{}, nil
	}
	if f.token != "" {
		return serverToken{f.token, "$" + EnvToken}, nil
	}
	if !e.UsesBucket(database) {
		secret, errBeside := tokenfile.Load(database + tokenfile.Suffix)
		if errBeside == nil {
			return serverToken{secret, database + tokenfile.Suffix}, nil
		}
		e.Notice("the token is not kept beside the database: %v", errBeside)
	}
	secret, path, err := tokenfile.LoadFromConfig(databasePlace(database))
	if err != nil {
		return serverToken{}, fmt.Errorf("there is no place for the server's token (%w): set %s, or give --users", err, EnvToken)
	}
	return serverToken{secret, path}, nil
}

// loginAddress returns the address that logs a browser in, given that of the server.
func (t serverToken) loginAddress(address string) string {
	if t.secret == "" {
		return address
	}
	return address + "?" + url.Values{server.TokenParameter: {t.secret}}.Encode()
}
