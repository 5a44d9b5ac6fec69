// Package store tests whether a bucket is fit for Stardust: it runs the suite of package storetest, and a live
// database of two machines. "make test-store URL=..." aims it at a bucket of the user's. It writes only below a fresh
// prefix, and removes that.
package store
