package holder

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/stardustdb/stardust/internal/storage/container"
)

// proofTimeout limits each of the two proofs in a handshake.
const proofTimeout = 5 * time.Second

// ErrNoHolder means that no process accepts this process as a guest.
var ErrNoHolder = errors.New("no holder accepts this process as a guest")

// File has the methods of [container.Container] that a holder and its guests use to find and authenticate each
// other.
type File interface {
	AnnounceAddress(address int64, admits container.GuestRank) (withdraw func(), err error)
	AnnouncedAddress(rank container.GuestRank) (address int64, admits container.GuestRank, found bool)
	ProveWriteAccess(challenge []byte) (end func(), err error)
	IsWriteAccessProved(challenge []byte) bool
	ProveReadAccess(challenge []byte) (end func(), err error)
	IsReadAccessProved(challenge []byte) bool
	SocketPath() string
	RequestSocket() (end func(), err error)
	IsSocketRequested() bool
}

// listen binds a socket at a random address, and announces the address by a lock on the database file. It binds
// first, so that no other process can take the announced address.
func listen(file File, admits container.GuestRank) (s socket, address int64, withdraw func(), err error) {
	var random [8]byte
	_, _ = rand.Read(random[:]) // rand.Read never fails
	address = int64(binary.BigEndian.Uint64(random[:]) % uint64(container.AddressCount))
	s, err = listenAt(socketName(address))
	if err != nil {
		return s, 0, nil, err
	}
	withdraw, err = file.AnnounceAddress(address, admits)
	if err != nil {
		s.close()
	}
	return s, address, withdraw, err
}

// handshake is the mutual authentication on a new connection. Each process sends a random nonce. The peer answers
// by taking a lock on the database file that is derived from the nonce.
type handshake struct {
	conn    net.Conn
	file    File
	address int64
	version int // version of the messages; a peer with another version fails the proof
}

// A challenge includes the prover's role, so that a process cannot pass its own challenge back to its peer.
const (
	roleGuest  = "guest"
	roleHolder = "holder"
	roleReader = "reader" // a process that may read the database file, and has the file's key
)

// startTimeout closes the connection after proofTimeout, unless stop is called first.
func (m handshake) startTimeout() (stop func() bool) {
	return time.AfterFunc(proofTimeout, func() { _ = m.conn.Close() }).Stop // the next read or write then fails
}

// runAsClient runs the handshake on the dialing end: it proves the given role, and then verifies the holder.
func (m handshake) runAsClient(role string) error {
	if err := m.proveToPeer(role); err != nil {
		return err
	}
	_, err := m.verifyPeer(roleHolder)
	return err
}

func (m handshake) challenge(role string, nonce [16]byte) []byte {
	return fmt.Appendf(nil, "%s %d %x %x", role, m.version, m.address, nonce)
}

// verifyPeer challenges the peer, and returns the first of roles that the peer proves.
func (m handshake) verifyPeer(roles ...string) (string, error) {
	defer m.startTimeout()()
	var nonce [16]byte
	_, _ = rand.Read(nonce[:]) // rand.Read never fails
	if _, err := m.conn.Write(nonce[:]); err != nil {
		return "", err
	}
	if _, err := io.ReadFull(m.conn, make([]byte, 1)); err != nil {
		return "", err
	}
	for _, role := range roles {
		proved := m.file.IsWriteAccessProved
		if role == roleReader {
			proved = m.file.IsReadAccessProved
		}
		if proved(m.challenge(role, nonce)) {
			_, err := m.conn.Write([]byte{0})
			return role, err
		}
	}
	return "", fmt.Errorf("the %s gave no proof", roles[0])
}

// proveToPeer answers the peer's challenge, to prove that this process has the given role.
func (m handshake) proveToPeer(role string) error {
	defer m.startTimeout()()
	var nonce [16]byte
	if _, err := io.ReadFull(m.conn, nonce[:]); err != nil {
		return err
	}
	prove := m.file.ProveWriteAccess
	if role == roleReader {
		prove = m.file.ProveReadAccess
	}
	end, err := prove(m.challenge(role, nonce))
	if err != nil {
		return err
	}
	defer end()
	if _, err := m.conn.Write([]byte{0}); err != nil {
		return err
	}
	_, err = io.ReadFull(m.conn, make([]byte, 1))
	return err
}

// Dial connects to the holder of a database file as a guest. The holder must accept guests of the given rank, and
// must use the same message version. Every error wraps ErrNoHolder.
func Dial[M any](ctx context.Context, file File, rank container.GuestRank, version int) (*Conn[M], error) {
	return dialAs[M](ctx, roleGuest, file, rank, version)
}

// DialAsReader connects to the holder like Dial, but proves only that this process may read the database file.
func DialAsReader[M any](ctx context.Context, file File, version int) (*Conn[M], error) {
	return dialAs[M](ctx, roleReader, file, container.RankAny, version)
}

func dialAs[M any](ctx context.Context, role string, file File, rank container.GuestRank, version int) (*Conn[M], error) {
	address, admits, found := file.AnnouncedAddress(rank)
	if !found {
		return nil, ErrNoHolder
	}
	conn, err := connect(ctx, file, admits, address)
	if err != nil {
		return nil, errors.Join(ErrNoHolder, err)
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // the handshake then fails
	defer stop()
	if err := (handshake{conn, file, address, version}).runAsClient(role); err != nil {
		return nil, errors.Join(ErrNoHolder, err, conn.Close())
	}
	c := newConn[M](conn)
	c.Admits, c.address = admits, address
	c.work.Go(func() { c.receiveLoop(nil) })
	return c, nil
}

// IsAnnounced reports whether the holder of this guest connection still announces its address. If so, no other
// process has taken over as the holder yet.
func (c *Conn[M]) IsAnnounced(file File) bool {
	address, _, found := file.AnnouncedAddress(c.Admits)
	return found && address == c.address
}
