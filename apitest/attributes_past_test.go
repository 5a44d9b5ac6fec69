package apitest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
)

// A long past is read by seeking, and a short one by scanning.
func TestEachRevisionHasItsAttributesAmongMany(t *testing.T) {
	db := open(t)
	var records []stardust.Record
	for i := range 30 {
		attributes := parse(t, fmt.Sprintf("{a %d ab %d b 0}", i, i/7))
		record, err := db.Tree().Put("f", strings.NewReader("same"), &stardust.PutOptions{Attributes: attributes})
		if err != nil {
			t.Fatal(err)
		}
		records = append(records, record)
	}
	for i, record := range records {
		then, err := db.AsOf(record.Revision)
		if err != nil {
			t.Fatal(err)
		}
		attributes, err := then.Tree().Attributes(record.Entity)
		if err != nil {
			t.Fatal(err)
		}
		got, err := attributes.JSON()
		want := fmt.Sprintf(`{"a":%d,"ab":%d,"b":0,"stardust/`, i, i/7)
		if err != nil || !strings.HasPrefix(strings.Join(strings.Fields(string(got)), ""), want) {
			t.Errorf("version %d has %s (%v), want %s…", i, got, err, want)
		}
	}
}
