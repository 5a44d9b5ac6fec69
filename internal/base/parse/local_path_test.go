package parse

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestPlacesElsewhereAreNotLocalPaths(t *testing.T) {
	for _, text := range []string{
		"user@host:backup", "user@host:", "first.last@nas.local:/srv", "nas:backup", "my_nas:~/x", "192.168.1.5:backup", "root@10.0.0.12:22/x",
		"me@[fe80::1]:x", "s3://bucket/x", "~/backup", "~",
	} {
		wantAmbiguous(t, text, LocalPath(text), "", "./")
	}
	for _, text := range []string{"", "db", "me@work.stardust", "dir/a:b", "/a:b", `C:\db`, "C:/db", "~db", "notes from 1:1.db"} {
		if err := LocalPath(text); err != nil {
			t.Errorf("%q %v", text, err)
		}
	}
}

func TestANameWithATimeIsLocal(t *testing.T) {
	random := rand.New(rand.NewPCG(6, 6))
	for range 500 {
		layout := pick(random, time.RFC3339, "2006-01-02_15:04", "15:04:05", "2006010215:04", "20060102-15:04")
		text := pick(random, "", "db-", "home@", "db.") + time.Unix(random.Int64N(2e9), 0).UTC().Format(layout) + pick(random, "", ".stardust")
		if err := LocalPath(text); err != nil {
			t.Fatalf("%q %v", text, err)
		}
	}
}

func FuzzLocalPath(f *testing.F) {
	f.Add("user@host:dir")
	f.Fuzz(func(t *testing.T, text string) {
		if err := LocalPath("./" + text); err != nil {
			t.Errorf("./%s %v", text, err)
		}
	})
}
