package container

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/seal"
)

func TestPushesAreNotedBesideAWriter(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	table(t, path)
	writer, reader := openTest(t, path, Options{}), openTest(t, path, Options{ReadOnly: true})
	conn := connect(t, writer)
	defer conn.Close()
	var want []string
	for i := range maxPushes + 2 {
		place := fmt.Sprint(i, strings.Repeat("ä", maxPlace))
		for range 2 {
			if err := reader.AddPush(place); err != nil {
				t.Fatal(err)
			}
		}
		want = append(want, place[:maxPlace-1]) // no half character
		run(t, conn, `INSERT INTO t (b) VALUES (1)`)
	}
	if got, err := writer.Pushes(); err != nil || !slices.Equal(got, want[2:]) {
		t.Errorf("%d places, %v", len(got), err)
	}
	if err := writer.WriteAt(pushesOff+pushesHeader, []byte("x")); err != nil {
		t.Fatal(err)
	}
	if got, err := writer.Pushes(); err != nil || !slices.Equal(got, []string{UnknownRemote}) {
		t.Errorf("a damaged list: %q, %v", got, err)
	}
	if err := writer.SetPushes(nil); err != nil {
		t.Fatal(err)
	}
	if got, err := reader.Pushes(); err != nil || got != nil {
		t.Errorf("an empty list: %q, %v", got, err)
	}
}

func TestTheLongestListOfPushesIsEncrypted(t *testing.T) {
	keys := seal.NewKey().Of([16]byte{}, nil)
	list := slices.Repeat([]string{strings.Repeat("s", maxPlace)}, maxPushes)
	p := encodePushes(pushList{places: list}, keys)
	if got, ok := decodePushes(p, keys); !ok || !slices.Equal(got.places, list) || bytes.Contains(p, []byte("ssssssss")) {
		t.Errorf("%d places, %v", len(got.places), ok)
	}
	bookmarks := slices.Repeat([]Bookmark{{Remote: 1}}, maxPushes)
	if got, ok := decodePushes(encodePushes(pushList{list, bookmarks}, keys), keys); !ok || len(got.places) != maxPushes-1 || !slices.Equal(got.bookmarks, bookmarks) {
		t.Errorf("with bookmarks: %d places, %v, %v", len(got.places), got.bookmarks, ok)
	}
}

func FuzzPushes(f *testing.F) {
	f.Add(encodePushes(pushList{[]string{"a", "b"}, []Bookmark{{Remote: 1, Batch: 2}}}, nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		p := append(data, make([]byte, pushesSize)...)[:pushesSize]
		if list, ok := decodePushes(p, nil); ok {
			if again, ok := decodePushes(encodePushes(list, nil), nil); !ok || !slices.Equal(again.places, list.places) || !slices.Equal(again.bookmarks, list.bookmarks) {
				t.Errorf("%v came back as %v", list, again)
			}
		}
	})
}
