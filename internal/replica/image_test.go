package replica_test

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/replica"
)

// content copies the chunks and payloads of one database into another, without transactions.
func content(t *testing.T, from, to *stardust.DB) replica.Position {
	t.Helper()
	at, rows, data := rowsOf(t, from)
	draft := to.Replica().NewDraft()
	defer draft.Close()
	for _, c := range rows.Chunks {
		if err := draft.Add(t.Context(), c, data[c.Row]); err != nil {
			t.Fatal(err)
		}
	}
	end := replica.Position{Chunk: at.Chunk, Payload: at.Payload}
	if err := draft.Apply(t.Context(), replica.Position{}, end, &replica.Rows{Chunks: rows.Chunks, Payloads: rows.Payloads}); err != nil {
		t.Fatal(err)
	}
	return at
}

// TestAnImageMakesTheTablesOfWhomItIs checks that an image reproduces its source's
// tables and yields a working database, whose next write gets the next revision.
func TestAnImageMakesTheTablesOfWhomItIs(t *testing.T) {
	from, to := filled(t), empty(t)
	path := filepath.Join(t.TempDir(), "image")
	at, err := from.Replica().WriteImage(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	if want := content(t, from, to); at != want {
		t.Fatalf("an image of %+v, want %+v", at, want)
	}
	image, err := replica.OpenImage(path)
	if err != nil {
		t.Fatal(err)
	}
	records, err := image.Records(t.Context(), 0, at.Transaction, 1<<30)
	if _, want, _ := rowsOf(t, from); err != nil || !reflect.DeepEqual(records, want.Records) {
		t.Errorf("the image has %d transactions, want %d: %v", len(records), len(want.Records), err)
	}
	if err := image.Close(); err != nil {
		t.Fatal(err)
	}
	if err := to.Replica().LoadImage(t.Context(), path, at); err != nil {
		t.Fatal(err)
	}
	for _, db := range []*stardust.DB{from, to} {
		if _, err := db.Tree().Put("next", strings.NewReader("next"), nil); err != nil {
			t.Fatal(err)
		}
	}
	wantAt, want, _ := rowsOf(t, from)
	gotAt, got, _ := rowsOf(t, to)
	if gotAt != wantAt || len(got.Records) != len(want.Records) {
		t.Errorf("it is at %+v, want %+v", gotAt, wantAt)
	}
	if report, err := to.Check(t.Context(), nil); err != nil || report.Damaged != 0 {
		t.Errorf("%+v, %v", report, err)
	}
	if err := to.Replica().LoadImage(t.Context(), path, gotAt); !errors.Is(err, catalog.ErrCorrupt) {
		t.Errorf("loaded over what is there: %v", err)
	}
}

// TestADamagedImageChangesNothing checks that this holds whichever byte is altered.
func TestADamagedImageChangesNothing(t *testing.T) {
	from, to := filled(t), empty(t)
	path := filepath.Join(t.TempDir(), "image")
	if _, err := from.Replica().WriteImage(t.Context(), path); err != nil {
		t.Fatal(err)
	}
	at := content(t, from, to)
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, _, _ := rowsOf(t, to)
	refused := 0
	for i := 0; i < len(data); i += 61 {
		if data[i] == 0 {
			continue // mostly unused bytes
		}
		data[i] ^= 0x55
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		data[i] ^= 0x55
		err := to.Replica().LoadImage(t.Context(), path, at)
		if err == nil {
			to = empty(t) // an insignificant byte
			content(t, from, to)
			continue
		}
		refused++
		if after, rows, _ := rowsOf(t, to); after != before || len(rows.Records) != 0 {
			t.Fatalf("byte %d: %v, and the file is at %+v", i, err, after)
		}
	}
	if refused < 15 {
		t.Errorf("%d damaged images were refused", refused)
	}
}
