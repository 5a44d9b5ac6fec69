package s3

import (
	"context"

	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/stardustdb/stardust/internal/store/s3pass"
)

// acceptCharges adds the header of Requester Pays: always, or to the requests whose context says so.
func acceptCharges(always bool) func(*middleware.Stack) error {
	add := func(ctx context.Context, in middleware.BuildInput, next middleware.BuildHandler) (middleware.BuildOutput, middleware.Metadata, error) {
		request, ok := in.Request.(*smithyhttp.Request)
		if ok && (always || s3pass.RequesterPays(ctx)) {
			request.Header.Set("X-Amz-Request-Payer", "requester")
		}
		return next.HandleBuild(ctx, in)
	}
	return func(stack *middleware.Stack) error {
		return stack.Build.Add(middleware.BuildMiddlewareFunc("StardustRequesterPays", add), middleware.After)
	}
}
