//go:build !unix

package serve

import (
	"context"
	"errors"
	"net"
)

func bindPrivately(context.Context, string) (net.Listener, error) {
	return nil, errors.New("a socket cannot be kept from other users on this system; use --listen with --users")
}
