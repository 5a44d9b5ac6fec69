// Package client speaks to a Stardust server: the interface under /v1 that
// docs/reference/http.md describes, in Go values.
//
// There are three nouns. A [Client] holds a server's address and the caller's
// credentials; its methods on paths are what most programs want. [Client.Objects] are
// the operations of docs/reference/objects.md, by entity and digest. [Client.Changes] follows
// what others commit.
//
// Errors are [*stardust.Error], like those of a database in this process:
// errors.Is(err, stardust.StatusNotFound) works for both.
package client
