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
	for i := range maxRemotes + 2 {
		remote := fmt.Sprint(i, strings.Repeat("ä", maxRemoteLen))
		for range 2 {
			if err := reader.AddPushedRemote(remote); err != nil {
				t.Fatal(err)
			}
		}
		want = append(want, remote[:maxRemoteLen-1]) // no half character
		run(t, conn, `INSERT INTO t (b) VALUES (1)`)
	}
	if got, err := writer.PushedRemotes(); err != nil || !slices.Equal(got, want[2:]) {
		t.Errorf("%d places, %v", len(got), err)
	}
	if err := writer.WriteAt(remoteListOff+remoteListHeaderSize, []byte("x")); err != nil {
		t.Fatal(err)
	}
	if got, err := writer.PushedRemotes(); err != nil || !slices.Equal(got, []string{UnknownRemote}) {
		t.Errorf("a damaged list: %q, %v", got, err)
	}
	if err := writer.SetPushedRemotes(nil); err != nil {
		t.Fatal(err)
	}
	if got, err := reader.PushedRemotes(); err != nil || got != nil {
		t.Errorf("an empty list: %q, %v", got, err)
	}
}

func TestTheLongestListOfPushesIsEncrypted(t *testing.T) {
	keys := seal.NewKey().Of([16]byte{}, nil)
	list := slices.Repeat([]string{strings.Repeat("s", maxRemoteLen)}, maxRemotes)
	p := encodeRemoteList(remoteList{remotes: list}, keys)
	if got, ok := decodeRemoteList(p, keys); !ok || !slices.Equal(got.remotes, list) || bytes.Contains(p, []byte("ssssssss")) {
		t.Errorf("%d places, %v", len(got.remotes), ok)
	}
	bookmarks := slices.Repeat([]Bookmark{{RemoteID: 1}}, maxRemotes)
	if got, ok := decodeRemoteList(encodeRemoteList(remoteList{list, bookmarks}, keys), keys); !ok || len(got.remotes) != maxRemotes-1 || !slices.Equal(got.bookmarks, bookmarks) {
		t.Errorf("with bookmarks: %d places, %v, %v", len(got.remotes), got.bookmarks, ok)
	}
}

func FuzzPushes(f *testing.F) {
	f.Add(encodeRemoteList(remoteList{[]string{"a", "b"}, []Bookmark{{RemoteID: 1, Batch: 2}}}, nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		p := append(data, make([]byte, remoteListSize)...)[:remoteListSize]
		if list, ok := decodeRemoteList(p, nil); ok {
			if again, ok := decodeRemoteList(encodeRemoteList(list, nil), nil); !ok || !slices.Equal(again.remotes, list.remotes) || !slices.Equal(again.bookmarks, list.bookmarks) {
				t.Errorf("%v came back as %v", list, again)
			}
		}
	})
}
