package patience

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"testing"
)

// Each would hold a chunk, and together they would hold more than the budget.
func TestClientsThatStopReadingLeaveMemoryToOthers(t *testing.T) {
	db := open(t, 32<<20)
	var lanes Lanes
	content := make([]byte, 4<<20) // zeros have no cut points: one chunk of the largest size
	record, err := db.Tree().Put("file", bytes.NewReader(content), nil)
	if err != nil {
		t.Fatal(err)
	}
	var group sync.WaitGroup
	defer group.Wait()
	for range 30 {
		reader, err := lanes.Open(t.Context(), db.Tree(), record.Digest)
		if err != nil {
			t.Fatal(err)
		}
		client, connection := io.Pipe()
		defer client.Close()
		group.Go(func() {
			_, err := reader.WriteTo(connection)
			_ = connection.CloseWithError(errors.Join(err, reader.Close()))
		})
		if _, err := client.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := db.Tree().Put("other", bytes.NewReader(random(3<<20)), nil); err != nil {
		t.Error(err)
	}
}
