// Package documents serves the front ends whose requests arrive as documents, such as the C library and the HTTP API. [Call]
// and [Stream] run an operation of the objects plugin by its name, and [ParseOptions] reads the options of a database.
// [Root] and [New] convert between a document and its value.
package documents
