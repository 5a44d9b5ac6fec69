package container

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/seal"
)

// The places that a file was pushed to are listed behind its first note, and not in its
// tables: a push only reads, also beside a writer, and must not raise the file's version.
const (
	pushesOff  = holderOff + noteSize
	pushesSize = PageSize - noteSize
	// pushesHeader is the checksum (4) and the length of what follows (4).
	pushesHeader = 8
	// maxPlace bounds a place's name in bytes, and maxPushes how many are kept.
	maxPlace, maxPushes = 440, 8

	pushesContext = "pushes"
)

// UnknownPlace stands for the places of a list that is damaged.
const UnknownPlace = "an unknown place"

// Pushes returns the places that the file was pushed to, the latest new one last.
func (c *Container) Pushes() ([]string, error) {
	p := make([]byte, pushesSize)
	if n, err := c.disk.readAt(p, pushesOff); n < len(p) && !isEOF(err) {
		return nil, err
	}
	if len(bytes.Trim(p, "\x00")) == 0 {
		return nil, nil
	}
	list, ok := decodePushes(p, c.keys)
	if !ok {
		return []string{UnknownPlace}, nil
	}
	return list, nil
}

// AddPush notes, durably, that the file is pushed to a place. It works beside a writer and
// in a read-only Container, and returns ErrReadOnly when the file cannot be written. A long
// name is cut, and the oldest of too many is dropped.
func (c *Container) AddPush(place string) error {
	place = strings.ToValidUTF8(strings.ReplaceAll(place[:min(len(place), maxPlace)], "\x00", ""), "")
	list, err := c.Pushes()
	if err != nil || slices.Contains(list, place) {
		return err
	}
	return c.changePushes(func(list []string) []string {
		return append(list[max(0, len(list)+1-maxPushes):], place)
	})
}

// SetPushes replaces the list with one that Pushes returned, or with none.
func (c *Container) SetPushes(places []string) error {
	list, err := c.Pushes()
	if err != nil || slices.Equal(list, places) {
		return err
	}
	return c.changePushes(func([]string) []string { return places })
}

func (c *Container) changePushes(change func([]string) []string) error {
	f, _, err := openFile(c.path, false)
	if err != nil {
		return err
	}
	own := &locks{f} // so that two calls in one process wait for each other, too
	defer own.close()
	if err := c.Placed(); err != nil {
		return err
	}
	if err := own.wait(pushesByte, true, readyTimeout, nil); errors.Is(err, errLockTaken) {
		return fmt.Errorf("%w: another process is noting a push", ErrLocked)
	} else if err != nil {
		return err
	}
	list, err := c.Pushes()
	if err != nil {
		return err
	}
	d := &disk{file: f, hook: c.hook}
	if err := d.write(pushesOff, encodePushes(change(list), c.keys)); err != nil {
		return err
	}
	return d.sync(SyncPushes)
}

func encodePushes(list []string, keys *seal.Keys) []byte {
	p := make([]byte, pushesSize)
	if len(list) == 0 {
		return p
	}
	body := []byte(strings.Join(list, "\x00"))
	if keys != nil {
		salted := keys.Pages.New()
		body = salted.Seal(slices.Clone(salted.Salt()), body, 0, []byte(pushesContext))
	}
	binary.LittleEndian.PutUint32(p[4:], uint32(copy(p[pushesHeader:], body)))
	binary.LittleEndian.PutUint32(p, crc32.Checksum(p[4:], castagnoli()))
	return p
}

func decodePushes(p []byte, keys *seal.Keys) (list []string, ok bool) {
	size := binary.LittleEndian.Uint32(p[4:])
	if crc32.Checksum(p[4:], castagnoli()) != binary.LittleEndian.Uint32(p) || size > pushesSize-pushesHeader {
		return nil, false
	}
	body := p[pushesHeader:][:size]
	if keys != nil {
		if len(body) < seal.Overhead {
			return nil, false
		}
		var err error
		if body, err = keys.Pages.At(body[:seal.SaltSize]).Open(nil, body[seal.SaltSize:], 0, []byte(pushesContext)); err != nil {
			return nil, false
		}
	}
	return strings.Split(string(body), "\x00"), true
}

// Pushes is [Container.Pushes], or none where the list cannot be read.
func (w *Wreck) Pushes() []string {
	list, _ := w.c.Pushes()
	return slices.DeleteFunc(list, func(place string) bool { return place == UnknownPlace })
}
