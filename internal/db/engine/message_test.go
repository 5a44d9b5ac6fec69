package engine

import (
	"encoding"
	"encoding/gob"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
)

// Guests and holders of different releases exchange messages with gob. Gob matches fields by name,
// and silently drops a field that the receiver lacks. So a field must never be renamed or removed.
// testdata/message.txt pins each field; add a line there for a new one.
func TestMessagesKeepTheirFieldNames(t *testing.T) {
	text, err := os.ReadFile("testdata/message.txt")
	kit.Must(t, err)
	pinned := strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' || r == '\r' })
	present := make(map[string]bool)
	addWireFields(present, "message", reflect.TypeFor[message](), nil)

	for _, field := range pinned {
		if !present[field] {
			t.Errorf("other releases send a field that is gone: %s", field)
		}
		delete(present, field)
	}
	for _, field := range slices.Sorted(maps.Keys(present)) {
		t.Errorf("testdata/message.txt lacks the line: %s", field)
	}
}

// addWireFields adds a line such as "message.Change.Edits[].Verb uint" for each value that gob sends
// of a type. Type names are left out, since gob ignores them. outer has the enclosing structs.
func addWireFields(fields map[string]bool, path string, of reflect.Type, outer []reflect.Type) {
	pointer := reflect.PointerTo(of)
	kind := strings.TrimRight(of.Kind().String(), "0123456789") // gob sends integers of all sizes alike
	switch {
	case pointer.Implements(reflect.TypeFor[gob.GobEncoder]()), pointer.Implements(reflect.TypeFor[encoding.BinaryMarshaler]()):
		fields[path+" encodes itself"] = true
	case slices.Contains(outer, of):
		fields[path+" recurses"] = true
	case kind == "ptr":
		addWireFields(fields, path, of.Elem(), outer)
	case kind == "slice":
		addWireFields(fields, path+"[]", of.Elem(), outer)
	case kind == "array":
		addWireFields(fields, fmt.Sprintf("%s[%d]", path, of.Len()), of.Elem(), outer)
	case kind == "map":
		addWireFields(fields, path+"[key]", of.Key(), outer)
		addWireFields(fields, path+"[value]", of.Elem(), outer)
	case kind == "struct":
		for field := range of.Fields() {
			if field.IsExported() {
				addWireFields(fields, path+"."+field.Name, field.Type, append(slices.Clip(outer), of))
			}
		}
	case kind != "func" && kind != "chan":
		fields[path+" "+kind] = true
	}
}

func TestOperationsKeepTheirNumbers(t *testing.T) {
	for i, op := range []operation{
		opStoreChunk, opCompleteDraft, opAbandonDraft, opPinRevision, opCompact, opRequestTurn, opHello, opApplyChange, opReadChunk, opStoreNeededRevisions, opReserveDiskSpace,
		opForget, opHeartbeat, opFetchChunk, opPrefetchChunks, opErase, opResumeTurn, opYieldTurn, opCatchUp, opSetFastCommits, opOfferRecords,
	} {
		if int(op) != i+1 {
			t.Errorf("operation %d of earlier releases has the number %d", i+1, op)
		}
	}
}
