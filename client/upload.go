package client

import (
	"context"
	"encoding/base64"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust"
)

// tusVersion is the version of the protocol of uploads that can be resumed.
const tusVersion = "1.0.0"

// BeginUpload starts a resumable upload of a file of known size and returns its id. The
// conditions are checked when the upload ends.
func (c *Client) BeginUpload(ctx context.Context, path string, size int64, options *WriteOptions) (id string, err error) {
	header := options.header()
	header.Set("Tus-Resumable", tusVersion)
	header.Set("Upload-Length", strconv.FormatInt(size, 10))
	metadata := "path " + base64.StdEncoding.EncodeToString([]byte(path))
	if modified := options.modified(); modified != "" {
		metadata += ",stardust-modified " + base64.StdEncoding.EncodeToString([]byte(modified))
	}
	attributes, err := options.attributes()
	if err != nil {
		return "", err
	}
	if attributes != nil {
		metadata += ",stardust-attributes " + base64.StdEncoding.EncodeToString(attributes)
	}
	header.Set("Upload-Metadata", metadata)
	resp, err := c.do(ctx, &request{method: http.MethodPost, path: "/v1/uploads", header: header})
	if err != nil {
		return "", err
	}
	_ = resp.Body.Close() // it is empty
	location := resp.Header.Get("Location")
	return location[strings.LastIndexByte(location, '/')+1:], nil
}

// ContinueUpload sends an upload's remaining bytes, from the beginning or after an
// interruption, and returns once the file is written. After an error it may be called
// again: bytes that arrived are not sent again. The upload of an empty file ends when
// it begins.
func (c *Client) ContinueUpload(ctx context.Context, id string, from io.ReaderAt) error {
	path := "/v1/uploads/" + url.PathEscape(id)
	resp, err := c.do(ctx, &request{method: http.MethodHead, path: path, header: http.Header{"Tus-Resumable": {tusVersion}}})
	if err != nil {
		return err
	}
	_ = resp.Body.Close() // it is empty
	offset, errOffset := strconv.ParseInt(resp.Header.Get("Upload-Offset"), 10, 64)
	size, errSize := strconv.ParseInt(resp.Header.Get("Upload-Length"), 10, 64)
	if errOffset != nil || errSize != nil || offset < 0 || offset > size {
		return &stardust.Error{Status: stardust.StatusIO, Op: "client", Message: "the server's response has no offset"}
	}
	if offset == size {
		return nil
	}
	header := http.Header{
		"Tus-Resumable": {tusVersion}, "Content-Type": {"application/offset+octet-stream"},
		"Upload-Offset": {strconv.FormatInt(offset, 10)},
	}
	return c.call(ctx, &request{method: http.MethodPatch, path: path, header: header, body: io.NewSectionReader(from, offset, size-offset), size: size - offset}, nil)
}

// CancelUpload ends an unfinished upload and forgets its bytes.
func (c *Client) CancelUpload(ctx context.Context, id string) error {
	header := http.Header{"Tus-Resumable": {tusVersion}}
	return c.call(ctx, &request{method: http.MethodDelete, path: "/v1/uploads/" + url.PathEscape(id), header: header}, nil)
}
