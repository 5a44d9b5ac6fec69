package azure

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"

	"github.com/stardustdb/stardust/internal/base/redact"
	"github.com/stardustdb/stardust/objectstore"
)

// The environment variables behind options that are not given, by the names
// that Azure's own tools use.
const (
	AccountVariable = "AZURE_STORAGE_ACCOUNT"
	KeyVariable     = "AZURE_STORAGE_KEY"
	SASVariable     = "AZURE_STORAGE_SAS_TOKEN"
)

// Options are the options of [New]. Container and an account are required, and
// one kind of credentials unless the container is public.
type Options struct {
	// Container is the container's name.
	Container string
	// Account is the storage account's name; empty means the environment's.
	Account string
	// Endpoint is the URL of the account's blobs, such as that of an emulator,
	// http://127.0.0.1:10000/devstoreaccount1; empty means Azure's.
	Endpoint string
	// Key is the account's shared key in base64; empty means the environment's.
	Key string
	// SAS is a shared access signature; empty means the environment's.
	SAS string
	// Credential identifies the caller to Microsoft Entra; it takes precedence over Key
	// and SAS. Package azidentity provides implementations.
	Credential azcore.TokenCredential
	// Entra makes Credential, if it is nil, azidentity's DefaultAzureCredential. That is also
	// used without other credentials if AZURE_CLIENT_ID or AZURE_TOKEN_CREDENTIALS is set.
	Entra bool
	// Anonymous sends requests without credentials.
	Anonymous bool
	// HTTPClient sends the requests; nil means one of the store's own.
	// After a silence, the store closes its idle connections. A client that uses HTTP/2 should send pings.
	HTTPClient *http.Client
	// Silence is how long the server may neither take nor send a byte before the request fails
	// with a transient error; zero means a minute. After an upload has met such a silence, uploads get longer.
	Silence time.Duration
	// Bandwidth limits transfers; the zero value does not.
	Bandwidth objectstore.Bandwidth
}

// normalize returns the options with their defaults, or ErrInvalidOption.
func (o Options) normalize() (Options, error) {
	if o.Container == "" || strings.ContainsAny(o.Container, "/ ?") {
		return o, fmt.Errorf("%w: container %q", objectstore.ErrInvalidOption, o.Container)
	}
	o.Account = cmp.Or(o.Account, os.Getenv(AccountVariable))
	if o.Account == "" {
		return o, fmt.Errorf("%w: no storage account: name one, or set %s", objectstore.ErrInvalidOption, AccountVariable)
	}
	if strings.ContainsAny(o.Account, "/.:@ ?") {
		return o, fmt.Errorf("%w: storage account %q", objectstore.ErrInvalidOption, o.Account)
	}
	if o.Credential == nil && o.Key == "" && o.SAS == "" && !o.Anonymous && !o.Entra {
		o.Key, o.SAS = os.Getenv(KeyVariable), os.Getenv(SASVariable)
		o.Entra = o.Key == "" && o.SAS == "" && entraInEnvironment()
	}
	o.Endpoint = cmp.Or(o.Endpoint, "https://"+o.Account+".blob.core.windows.net")
	u, err := url.Parse(o.Endpoint)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || u.RawQuery != "" {
		return o, fmt.Errorf("%w: endpoint %q is not a URL such as http://127.0.0.1:10000/account", objectstore.ErrInvalidOption, redact.Endpoint(o.Endpoint))
	}
	o.Endpoint = strings.TrimRight(o.Endpoint, "/")
	return o, nil
}
