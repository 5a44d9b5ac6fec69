package main

import (
	"testing"

	"github.com/stardustdb/stardust/bucketdb"
)

// A clone creates a file and reports it, even if there was nothing to copy.
func TestACloneIsNeverNothing(t *testing.T) {
	for _, test := range []struct {
		label  string
		report bucketdb.Report
		want   string
	}{
		{"clone", bucketdb.Report{}, "Cloned there, which has no commits so far: the new file is empty."},
		{"clone", bucketdb.Report{Revision: 7}, "Cloned there, up to revision 7."},
		{"pull", bucketdb.Report{Revision: 7}, "Nothing to pull: it is the same as there, at revision 7."},
	} {
		if got := carriedText(test.label, "", "there", &test.report); got != test.want {
			t.Errorf("%s, not %s", got, test.want)
		}
	}
}
