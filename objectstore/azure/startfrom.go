package azure

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"

	"github.com/stardustdb/stardust/objectstore"
)

// startFrom is a policy that lets the service begin a list at a name. The flat pager of azblob
// 1.6 has an option for that, but does not send it.
type startFrom struct{}

// withStart returns the context for a list's requests. The service includes the offset itself,
// and emulators ignore it, so the caller still filters.
func withStart(ctx context.Context, options *objectstore.ListOptions) context.Context {
	offset := options.Offset
	if offset == options.Prefix || !strings.HasPrefix(offset, options.Prefix) || checkPath(objectstore.Path(offset)) != nil {
		return ctx
	}
	return context.WithValue(ctx, startFrom{}, offset)
}

// Do implements policy.Policy.
func (startFrom) Do(r *policy.Request) (*http.Response, error) {
	if name, ok := r.Raw().Context().Value(startFrom{}).(string); ok {
		r.Raw().URL.RawQuery += "&startFrom=" + strings.ReplaceAll(url.QueryEscape(name), "+", "%20")
	}
	return r.Next()
}
