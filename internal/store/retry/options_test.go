package retry

import (
	"testing"

	"github.com/stardustdb/stardust/objectstore"
)

func TestNegativeMaxRetriesHaveNoBoundButForNoRetries(t *testing.T) {
	for given, want := range map[objectstore.Retries]bool{-1: true, -3: true, -100: true, objectstore.NoRetries: false} {
		if got := (&Options{MaxRetries: given}).normalize().MaxRetries.Allow(1 << 30); got != want {
			t.Errorf("MaxRetries %d: allows another attempt: %v", given, got)
		}
	}
}
