package lifecycle

import (
	"encoding/xml"
	"slices"
	"testing"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// No accepted configuration deletes the latest version for good, or one that was just replaced.
func FuzzConfiguration(f *testing.F) {
	for _, action := range []string{
		`<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>`,
		`<NoncurrentVersionExpiration><NoncurrentDays>9223372036854775807</NoncurrentDays></NoncurrentVersionExpiration>`,
		`<Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration>`,
	} {
		f.Add([]byte(`<C><Rule><Status>Enabled</Status>` + action + `</Rule></C>`))
	}
	now := time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	versions := make([]objectstore.ObjectVersion, 3)
	for i, id := range []string{"latest", "replaced", "old"} {
		versions[i].Path, versions[i].Version, versions[i].LastModified = "k", id, now.AddDate(-i, 0, 0)
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var c Configuration
		if xml.Unmarshal(text, &c) != nil || c.Check() != nil {
			return
		}
		if _, ids := c.Expired(versions, now); len(ids) > 0 && !slices.Equal(ids, []string{"old"}) {
			t.Errorf("%s deletes %v", text, ids)
		}
	})
}
