package azure

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/stardustdb/stardust/objectstore"
)

// An account with a hierarchical namespace (Data Lake) lists and serves each directory like an empty blob. Only the
// resource type tells the two apart. Other accounts send no resource type.

const directoryType = "directory"

var errDirectory = fmt.Errorf("%w: the path is a directory", objectstore.ErrNotFound)

// listsDirectory reports whether an item of a listing is a directory.
func listsDirectory(item *container.BlobItem) bool {
	return item.Properties != nil && value(item.Properties.ResourceType) == directoryType
}

// describesDirectory reports whether the answer to a GET or HEAD is about a directory.
func describesDirectory(answer *http.Response) bool {
	return answer.Header.Get("X-Ms-Resource-Type") == directoryType
}

// isDirectory asks the service whether a blob is a directory. It reports false if the request fails.
func isDirectory(ctx context.Context, client *blockblob.Client) bool {
	_, err := head(ctx, client, "", &objectstore.GetOptions{})
	return errors.Is(err, errDirectory)
}
