// Package gcstest runs fake-gcs-server, an emulator of Google Cloud Storage, as
// a real process for tests.
//
// In front of it, a proxy in the test's own process checks the conditions of
// joins and copies, which the emulator ignores. Those of uploads are the
// emulator's own. The proxy also gives downloads the headers and errors that the service documents.
package gcstest
