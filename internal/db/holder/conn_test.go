package holder

import (
	"errors"
	"io"
	"net"
	"reflect"
	"slices"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
)

func TestACallKnowsWhetherAnyOfItWasSent(t *testing.T) {
	for _, read := range []int64{0, 1} {
		near, far := net.Pipe()
		conn := newConn[string](near)
		conn.work.Go(func() { conn.receiveLoop(nil) })
		call, err := conn.Call(t.Context(), new("write"))
		kit.Must(t, err)
		_, err = io.CopyN(io.Discard, far, read)
		kit.Must(t, err, far.Close())
		_, err = call.Receive(t.Context())
		if !errors.Is(err, ErrEnded) || errors.Is(err, ErrUnsent) != (read == 0) {
			t.Errorf("after %d bytes: %v", read, err)
		}
		call.Close()
		conn.Close()
	}
}

// Gob matches fields by name, so the processes of earlier releases need these names.
func TestFramesKeepTheirFieldNames(t *testing.T) {
	var fields []string
	for field := range reflect.TypeFor[frame[string]]().Fields() {
		fields = append(fields, field.Name+" "+field.Type.String())
	}
	want := []string{"Call uint64", "First bool", "Cancel bool", "Message *string"}
	if !slices.Equal(fields, want) {
		t.Errorf("a frame has %q, want %q", fields, want)
	}
}
