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

// meetTimeout bounds each proof.
const meetTimeout = 5 * time.Second

// ErrNoHolder says that no process accepts this one as a guest.
var ErrNoHolder = errors.New("no holder accepts this process as a guest")

// File is the database's file, as [container.Container] has it.
type File interface {
	Announce(address int64, admits container.Rank) (withdraw func(), err error)
	Announced(rank container.Rank) (address int64, admits container.Rank, found bool)
	Prove(challenge []byte) (end func(), err error)
	Proved(challenge []byte) bool
	ProveReading(challenge []byte) (end func(), err error)
	ProvedReading(challenge []byte) bool
	SocketPath() string
	AskForSocket() (end func(), err error)
	SocketAsked() bool
}

// listen binds a random address, and only then announces it, so that nobody else can have it.
func listen(file File, admits container.Rank) (s socket, address int64, withdraw func(), err error) {
	var random [8]byte
	_, _ = rand.Read(random[:]) // it never fails
	address = int64(binary.BigEndian.Uint64(random[:]) % uint64(container.Addresses))
	s, err = listenAt(socketName(address))
	if err != nil {
		return s, 0, nil, err
	}
	withdraw, err = file.Announce(address, admits)
	if err != nil {
		s.close()
	}
	return s, address, withdraw, err
}

// meeting is the exchange of proofs on a new connection.
type meeting struct {
	conn    net.Conn
	file    File
	address int64
	version int // of the messages; with another, no proof fits
}

// The roles are part of a challenge, so that neither side can hand the other its own.
const (
	asGuest  = "guest"
	asHolder = "holder"
	asReader = "reader" // may read the file, and has its key
)

// limit ends the connection unless stop is called in time.
func (m meeting) limit() (stop func() bool) {
	return time.AfterFunc(meetTimeout, func() { _ = m.conn.Close() }).Stop // the next step reports it
}

// enter is the guest's side.
func (m meeting) enter(role string) error {
	if err := m.answer(role); err != nil {
		return err
	}
	_, err := m.ask(asHolder)
	return err
}

func (m meeting) challenge(role string, nonce [16]byte) []byte {
	return fmt.Appendf(nil, "%s %d %x %x", role, m.version, m.address, nonce)
}

// ask has the other side prove itself, and returns the first of some roles that it has.
func (m meeting) ask(roles ...string) (string, error) {
	defer m.limit()()
	var nonce [16]byte
	_, _ = rand.Read(nonce[:]) // it never fails
	if _, err := m.conn.Write(nonce[:]); err != nil {
		return "", err
	}
	if _, err := io.ReadFull(m.conn, make([]byte, 1)); err != nil {
		return "", err
	}
	for _, role := range roles {
		proved := m.file.Proved
		if role == asReader {
			proved = m.file.ProvedReading
		}
		if proved(m.challenge(role, nonce)) {
			_, err := m.conn.Write([]byte{0})
			return role, err
		}
	}
	return "", fmt.Errorf("the %s gave no proof", roles[0])
}

// answer proves this side.
func (m meeting) answer(role string) error {
	defer m.limit()()
	var nonce [16]byte
	if _, err := io.ReadFull(m.conn, nonce[:]); err != nil {
		return err
	}
	prove := m.file.Prove
	if role == asReader {
		prove = m.file.ProveReading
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

// Dial connects to the file's holder, if that admits a rank and has the same version of the messages.
// Every error wraps ErrNoHolder.
func Dial[M any](ctx context.Context, file File, rank container.Rank, version int) (*Conn[M], error) {
	return dialAs[M](ctx, asGuest, file, rank, version)
}

// DialToRead is Dial for a process that need not be allowed to write the file.
func DialToRead[M any](ctx context.Context, file File, version int) (*Conn[M], error) {
	return dialAs[M](ctx, asReader, file, container.RankAny, version)
}

func dialAs[M any](ctx context.Context, role string, file File, rank container.Rank, version int) (*Conn[M], error) {
	address, admits, found := file.Announced(rank)
	if !found {
		return nil, ErrNoHolder
	}
	conn, err := connect(ctx, file, admits, address)
	if err != nil {
		return nil, errors.Join(ErrNoHolder, err)
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // the meeting reports it
	defer stop()
	if err := (meeting{conn, file, address, version}).enter(role); err != nil {
		return nil, errors.Join(ErrNoHolder, err, conn.Close())
	}
	c := newConn[M](conn)
	c.Admits, c.address = admits, address
	c.work.Go(func() { c.receive(nil) })
	return c, nil
}

// IsAnnounced reports whether a guest's holder still accepts guests. If so, no other process has taken over yet.
func (c *Conn[M]) IsAnnounced(file File) bool {
	address, _, found := file.Announced(c.Admits)
	return found && address == c.address
}
