// Package registry opens object stores by URL. It imports no driver, and so no cloud's SDK.
//
// There are three nouns: a [Registry], which knows schemes; an [Opener], which
// opens the stores of one scheme; and the [Params] of a URL. A program
// registers the drivers that it wants: each driver's package has an Opener.
//
//	stores := &registry.Registry{}
//	stores.Register("file", file.Opener(nil))
//	stores.Register("s3", s3.Opener(nil))
//
//	s3://bucket/prefix?endpoint=http://host:9000&region=eu-1&path-style=true&profile=name&anonymous=true
//	gs://bucket/prefix?endpoint=http://host:4443&anonymous=true
//	az://container/prefix?account=name&endpoint=http://host:10000/account&anonymous=true
//	file:///directory?create=false&sync=false
//	file:relative/directory
//	memory:///prefix
//
// Credentials are not part of URLs, which end up in logs and histories: they
// come from the environment or the options.
package registry
