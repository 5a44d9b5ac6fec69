package holder

import (
	"errors"
	"io"
	"net"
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
