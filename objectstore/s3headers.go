package objectstore

import (
	"iter"
	"strings"
)

// S3Headers are the headers with which an S3 bucket describes an object, beyond its [ObjectMeta]
// and [Attributes]: encryption, storage class, expiry, lock and checksum. The text has a line
// "Name: value" for each, with the name in canonical form. Other stores have none.
type S3Headers string

// All yields each header's name and value.
func (h S3Headers) All() iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for line := range strings.Lines(string(h)) {
			name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
			if !yield(name, value) {
				return
			}
		}
	}
}
