package main

import (
	"github.com/spf13/cobra"
)

func newStoreCommand(e *env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "store",
		Short: "List, read, write and delete objects in an object store",
		Long: `List, read, write and delete objects in an object store. URL names the store and a
path in it: s3://bucket/path, file:///directory/path, or a local path that begins
with / or ./ and is taken literally. For S3, credentials, region and endpoint come
from the standard AWS sources; ?endpoint=, region= and path-style=true in the URL
take precedence.`,
		Args:    arguments(0, -1),
		GroupID: groupBuckets,
		RunE:    runGroup,
	}
	cmd.AddCommand(newStoreLsCommand(e), newStoreGetCommand(e), newStorePutCommand(e), newStoreRmCommand(e), newStoreCpCommand(e))
	return cmd
}
