package s3

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	endpoints "github.com/aws/smithy-go/endpoints"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// router finds out how a bucket is addressed where the user has not said so. Requests begin as boto3's do: in the default
// region, and at a custom endpoint with the bucket in the path. If the server refuses that, and shows another way, the router
// takes that way for good, and repeats the request. It may be used concurrently.
type router struct {
	store    *Store
	resolver s3.EndpointResolverV2

	mayChangeRegion bool
	mayChangeStyle  atomic.Bool // until a request by path has succeeded
	region          atomic.Pointer[string]
	usesHostName    atomic.Bool
}

// isRegionConfigured reports whether the environment or the profile names a region.
func isRegionConfigured(loaded *aws.Config) bool {
	for _, source := range loaded.ConfigSources {
		if environment, is := source.(config.EnvConfig); is && environment.Region != "" {
			return true
		}
		if profile, is := source.(config.SharedConfig); is && profile.Region != "" {
			return true
		}
	}
	return false
}

// hostNameProbe is the key of a context whose request has the bucket in its host name, and is never repeated.
type hostNameProbe struct{}

// ResolveEndpoint implements s3.EndpointResolverV2. The result also has the region for which the request is signed.
func (r *router) ResolveEndpoint(ctx context.Context, params s3.EndpointParameters) (endpoints.Endpoint, error) { //nolint:gocritic // the interface passes it by value
	if region := r.region.Load(); region != nil {
		params.Region = region
	}
	if r.usesHostName.Load() || ctx.Value(hostNameProbe{}) != nil {
		params.ForcePathStyle = new(false)
	}
	return r.resolver.ResolveEndpoint(ctx, params)
}

// watch adds a step to a request that repeats it on a new route.
func (r *router) watch(stack *middleware.Stack) error {
	return stack.Finalize.Add(middleware.FinalizeMiddlewareFunc("StardustRouter", r.send), middleware.Before)
}

func (r *router) send(ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler) (
	middleware.FinalizeOutput, middleware.Metadata, error,
) {
	request, isHTTP := in.Request.(*smithyhttp.Request)
	mayFollowRegion := r.mayChangeRegion && r.region.Load() == nil
	mayChangeStyle := r.mayChangeStyle.Load() && !r.usesHostName.Load()
	if !isHTTP || !mayFollowRegion && !mayChangeStyle || ctx.Value(hostNameProbe{}) != nil {
		return next.HandleFinalize(ctx, in)
	}
	out, metadata, err := next.HandleFinalize(ctx, middleware.FinalizeInput{Request: request.Clone()})
	switch region := otherRegion(err); {
	case err == nil:
		r.mayChangeStyle.Store(false)
		return out, metadata, nil
	case mayFollowRegion && region != "":
		r.region.CompareAndSwap(nil, &region)
	case mayChangeStyle && r.takesOnlyHostNames(ctx, err):
		r.usesHostName.Store(true)
	default:
		return out, metadata, err
	}
	if request.RewindStream() != nil {
		return out, metadata, err
	}
	return r.send(ctx, in, next) // ends, since each change is made only once
}

// refusalOfPaths matches the error codes of servers that take only host names, such as SecondLevelDomainForbidden,
// PathStyleDomainForbidden and VirtualHostDomainRequired.
var refusalOfPaths = regexp.MustCompile(`PathStyle|PathAccess|SecondLevelDomain|VirtualHost`)

// takesOnlyHostNames reports whether a request by path has failed for that reason. A mere answer under the bucket's host
// name is no proof: a server that ignores the name would take the start of each key for a bucket.
func (r *router) takesOnlyHostNames(ctx context.Context, failure error) bool {
	api, hasCode := errors.AsType[smithy.APIError](failure)
	if hasCode && refusalOfPaths.MatchString(api.ErrorCode()) {
		return true
	}
	answer, isAnswer := errors.AsType[*smithyhttp.ResponseError](failure)
	if !isAnswer || answer.Response == nil || answer.Response.Response == nil {
		return false
	}
	isRefusal := answer.HTTPStatusCode() == http.StatusBadRequest || answer.HTTPStatusCode() == http.StatusForbidden
	if !isRefusal && (!hasCode || api.ErrorCode() != "NoSuchBucket") {
		return false
	}
	probe := context.WithValue(ctx, hostNameProbe{}, true)
	listing, err := r.store.client.ListObjectsV2(probe, &s3.ListObjectsV2Input{Bucket: r.store.bucket, MaxKeys: new(int32(1))})
	return err == nil && aws.ToString(listing.Name) == *r.store.bucket
}
