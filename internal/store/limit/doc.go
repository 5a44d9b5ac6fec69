// Package limit bounds how many calls to an object store run at once, separately for
// reads and writes.
package limit
