package peertest

import (
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
)

// Address returns an address for a server that nobody else uses until the test ends. The
// system gives such ports only to those who name one, and each test holds the UDP port of
// the same number: it would otherwise take another's server, which was faster, for its own.
func Address(t testing.TB) string {
	t.Helper()
	var err error
	for range 100 {
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(20000+rand.IntN(12000)))
		var held net.PacketConn
		if held, err = net.ListenPacket("udp", address); err != nil {
			continue
		}
		var free net.Listener
		if free, err = net.Listen("tcp", address); err != nil {
			_ = held.Close()
			continue
		}
		_ = free.Close()
		t.Cleanup(func() { _ = held.Close() })
		return address
	}
	t.Fatal(err)
	return ""
}
