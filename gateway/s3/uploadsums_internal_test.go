package s3

import (
	"strconv"
	"testing"
)

func TestEndedUploadsAreForgottenBehindAnAbandonedOne(t *testing.T) {
	var sums uploadSums
	sums.begin(completedUpload{id: "abandoned"}, "", "")
	for i := range 100 {
		id := completedUpload{id: strconv.Itoa(i)}
		sums.begin(id, "", "")
		sums.end(id)
	}
	if len(sums.order) > 2 || len(sums.byID) != 1 {
		t.Errorf("%d and %d are remembered", len(sums.order), len(sums.byID))
	}
}
