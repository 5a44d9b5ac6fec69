// Package server puts a database behind one address: the interface of internal/gateway/api, the
// web page, WebDAV and S3, for users authenticated by internal/gateway/accounts.
//
// There are three nouns. A [Site] is one database with its protocols, an http.Handler
// that authenticates and bounds every request. A [Server] has one or several sites,
// pages for operators (/healthz, /readyz, /metrics) and a log. A door in front of them
// all counts connections and drops stalled ones.
package server
