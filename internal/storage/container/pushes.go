package container

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/storage/seal"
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
	endOfPlaces   = "\x00\x00" // before the bookmarks
)

// UnknownPlace stands for the places of a list that is damaged.
const UnknownPlace = "an unknown place"

// pushList is what the file notes of its pushes.
type pushList struct {
	places    []string
	bookmarks []Bookmark
}

// Pushes returns the places that the file was pushed to, the latest new one last.
func (c *Container) Pushes() ([]string, error) {
	list, err := c.readPushes()
	return list.places, err
}

func (c *Container) readPushes() (pushList, error) {
	p := make([]byte, pushesSize)
	if n, err := c.disk.readAt(p, pushesOff); n < len(p) && !isEOF(err) {
		return pushList{}, err
	}
	if len(bytes.Trim(p, "\x00")) == 0 {
		return pushList{}, nil
	}
	list, ok := decodePushes(p, c.keys)
	if !ok {
		return pushList{places: []string{UnknownPlace}}, nil
	}
	return list, nil
}

// AddPush notes, durably, that the file is pushed to a place. It works beside a writer and
// in a read-only Container, and returns ErrReadOnly when the file cannot be written. A long
// name is cut, and the oldest of too many is dropped.
func (c *Container) AddPush(place string) error {
	place = strings.ToValidUTF8(strings.ReplaceAll(place[:min(len(place), maxPlace)], "\x00", ""), "")
	list, err := c.Pushes()
	if err != nil || place == "" || slices.Contains(list, place) {
		return err
	}
	return c.changePushes(func(list *pushList) {
		list.places = append(list.places[max(0, len(list.places)+1-maxPushes):], place)
	})
}

// SetPushes replaces the list with one that Pushes returned, or with none.
func (c *Container) SetPushes(places []string) error {
	list, err := c.Pushes()
	if err != nil || slices.Equal(list, places) {
		return err
	}
	return c.changePushes(func(list *pushList) { list.places = places })
}

func (c *Container) changePushes(change func(*pushList)) error {
	if c.disk.claim.standsByWriter() {
		return fmt.Errorf("%w: a writer on another machine has locked it", ErrReadOnly)
	}
	f, _, err := openFile(c.path, false)
	if err != nil {
		return err
	}
	own := newLocks(f) // so that two calls in one process wait for each other, too
	defer own.Close()
	if err := c.Placed(); err != nil {
		return err
	}
	if err := own.wait(pushesByte, true, readyTimeout, nil); errors.Is(err, errLockTaken) {
		return fmt.Errorf("%w: another process is noting a push", ErrLocked)
	} else if err != nil {
		return err
	}
	list, err := c.readPushes()
	if err != nil {
		return err
	}
	change(&list)
	d := &disk{file: f, hook: c.hook}
	if err := d.write(pushesOff, encodePushes(list, c.keys)); err != nil {
		return err
	}
	return d.sync(SyncPushes)
}

func encodePushes(list pushList, keys *seal.Keys) []byte {
	p := make([]byte, pushesSize)
	body := []byte(strings.Join(list.places, "\x00"))
	if len(list.bookmarks) > 0 {
		body, _ = binary.Append(append(body, endOfPlaces...), binary.LittleEndian, storeBookmarks(list.bookmarks)) // they have a fixed size
	}
	if len(body) == 0 {
		return p
	}
	if len(body) > pushesSize-pushesHeader-seal.Overhead {
		return encodePushes(pushList{list.places[1:], list.bookmarks}, keys)
	}
	if keys != nil {
		salted := keys.Pages.New()
		body = salted.Seal(slices.Clone(salted.Salt()), body, 0, []byte(pushesContext))
	}
	binary.LittleEndian.PutUint32(p[4:], uint32(copy(p[pushesHeader:], body)))
	binary.LittleEndian.PutUint32(p, crc32.Checksum(p[4:], castagnoli()))
	return p
}

func decodePushes(p []byte, keys *seal.Keys) (list pushList, ok bool) {
	size := binary.LittleEndian.Uint32(p[4:])
	if crc32.Checksum(p[4:], castagnoli()) != binary.LittleEndian.Uint32(p) || size > pushesSize-pushesHeader {
		return list, false
	}
	body := p[pushesHeader:][:size]
	if keys != nil {
		if len(body) < seal.Overhead {
			return list, false
		}
		var err error
		if body, err = keys.Pages.At(body[:seal.SaltSize]).Open(nil, body[seal.SaltSize:], 0, []byte(pushesContext)); err != nil {
			return list, false
		}
	}
	places, rest, _ := bytes.Cut(body, []byte(endOfPlaces))
	if len(places) > 0 {
		list.places = strings.Split(string(places), "\x00")
	}
	stored := make([]storedBookmark, len(rest)/binary.Size(storedBookmark{}))
	_, err := binary.Decode(rest, binary.LittleEndian, stored)
	list.bookmarks = loadBookmarks(stored)
	return list, err == nil
}

// Pushes is [Container.Pushes], or none where the list cannot be read.
func (w *Wreck) Pushes() []string {
	list, _ := w.c.Pushes()
	return slices.DeleteFunc(list, func(place string) bool { return place == UnknownPlace })
}
