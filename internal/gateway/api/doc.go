// Package api is an HTTP interface to a database, for programs in any language.
//
// There are three nouns. A call is one of the twelve operations of docs/reference/objects.md:
// POST /v1/objects/NAME with the operation's members as JSON or, by content type, as
// DUST. A payload is bytes addressed by digest, /v1/payloads/DIGEST, and a file is
// bytes addressed by path, /v1/files/PATH; both support ranges and conditions, and are
// uploaded as plain bodies. Changes are what commits wrote, /v1/transactions, also as a
// stream of events.
//
// Everything that reads takes ?at=REVISION. Errors are documents with the
// database's status, a code and a message, besides the members of RFC 9457. The
// OpenAPI 3.1 document at /v1/openapi.json is generated from the code.
//
// The handler does no authentication; that is up to the server that mounts it.
package api
