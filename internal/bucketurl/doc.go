// Package bucketurl opens the database at a bucket's URL, for the command and for the C library. It is a package of its own
// so that bucketdb links no cloud's SDK.
//
//   - [Open] returns a live database through the user's cache.
//   - [Fetch] lets a partial file read what it lacks from its bucket.
//   - An [Access] says how stores are reached: with which credentials, and how patiently.
//   - A [Location] is a URL divided into a store and a path in it.
package bucketurl
