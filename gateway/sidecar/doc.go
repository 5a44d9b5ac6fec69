// Package sidecar makes a mirror available to programs in any language: it puts the
// mirror behind an S3 endpoint.
//
// There are only a few nouns:
//
//   - A [Sidecar] is a mirror, the S3 endpoint in front of it, and the pages that
//     show how it is doing. It is an http.Handler.
//   - Its databases are the SlateDBs whose SSTs it keeps, when its policy is one
//     for SlateDB.
//   - It is warm while everything that its policy keeps is local. It is ready once it
//     has tried to download all of that: what is not local is read through.
//
// A call that the upstream would answer is answered through the sidecar too. What it does not
// mirror is forwarded to an upstream that is an S3 bucket. A Go program that
// embeds SlateDB serves a Sidecar on a loopback listener, as the example does.
//
// The pages are /healthz, /readyz, /metrics, /status and /status.json. No bucket
// may have one of these names. The pages show states and counts to everybody. Names
// and errors need a key pair, as the user name and password of HTTP Basic.
package sidecar
