// Package rename edits the XML answers of an S3 bucket for the clients of an endpoint in front of
// it, which know the bucket by another name and its keys without a prefix.
//
// All other bytes stay as they are, so elements that S3 adds later pass. It does not use
// encoding/xml, which refuses the control characters that S3 writes in keys.
package rename
