package s3test

import (
	"context"
	"io"
	"iter"
	"reflect"

	"github.com/aws/aws-sdk-go-v2/aws"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// Operations yields every operation of the SDK by its name, with a function that sends a request of that
// operation for a bucket and a key. It finds the operations by reflection, so an upgrade of the SDK adds its
// new ones. A request has the parameters that select the operation, but no valid document.
func Operations(client *awss3.Client, bucket, key string) iter.Seq2[string, func(context.Context) error] {
	fields := map[string]any{
		"Bucket": &bucket, "Key": &key, "CopySource": aws.String(bucket + "/source"), "RenameSource": aws.String("source"),
		"UploadId": aws.String("upload"), "PartNumber": aws.Int32(1), "Id": aws.String("id"), "AnnotationName": aws.String("note"),
	}
	return func(yield func(string, func(context.Context) error) bool) {
		for method, call := range reflect.ValueOf(client).Methods() {
			if !call.Type().IsVariadic() || call.Type().NumIn() != 3 { // an operation takes a context, an input and options
				continue
			}
			input := reflect.New(call.Type().In(1).Elem())
			for name, value := range fields {
				if field := input.Elem().FieldByName(name); field.IsValid() {
					field.Set(reflect.ValueOf(value))
				}
			}
			if !yield(method.Name, func(ctx context.Context) error { return send(ctx, call, input) }) {
				return
			}
		}
	}
}

// send calls a method of the SDK's client, which neither validates the input nor changes the endpoint's host.
func send(ctx context.Context, call, input reflect.Value) error {
	unvalidated := awss3.WithAPIOptions(func(stack *middleware.Stack) error {
		_, _ = stack.Initialize.Remove("OperationInputValidation") // operations without required fields have none
		return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("KeepHost", keepHost), middleware.Before)
	})
	results := call.Call([]reflect.Value{reflect.ValueOf(ctx), input, reflect.ValueOf(unvalidated)})
	if err, failed := reflect.TypeAssert[error](results[1]); failed {
		return err
	}
	for _, field := range results[0].Elem().Fields() {
		if field.CanInterface() {
			if body, ok := reflect.TypeAssert[io.Closer](field); ok {
				_ = body.Close() // closing a reader loses nothing
			}
		}
	}
	return nil
}

func keepHost(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
	return next.HandleInitialize(smithyhttp.DisableEndpointHostPrefix(ctx, true), in)
}
