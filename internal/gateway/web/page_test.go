package web_test

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/gateway/server"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/signedlink"
)

// shotsVariable names the directory that gets screenshots of the page.
const shotsVariable = "STARDUST_SCREENSHOTS"

// firefoxVariable has the path of a Firefox in which the scripts run instead of Chromium.
const firefoxVariable = "STARDUST_FIREFOX"

// The page works in a real browser: what it does is listed in e2e/page/page.mjs.
func TestThePageWorksInABrowser(t *testing.T) {
	t.Parallel()
	drive(t, "page.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// A server without accounts takes its token from an address or a form: see e2e/page/token.mjs.
func TestThePageLogsInWithAToken(t *testing.T) {
	t.Parallel()
	drive(t, "token.mjs", func(*stardust.DB, string) (*server.Options, []string) {
		return &server.Options{Token: "the-token-of-this-test"}, nil
	})
}

// Uploads resume after a network failure and a reload: see e2e/page/uploads.mjs.
func TestUploadsGoOnAfterABreak(t *testing.T) {
	t.Parallel()
	drive(t, "uploads.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// An action applies to the state in which it was chosen: see e2e/page/meanwhile.mjs.
func TestThePageKeepsWhatHappenedMeanwhile(t *testing.T) {
	t.Parallel()
	drive(t, "meanwhile.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// Undo, restore, folder uploads and video playback work: see e2e/page/back.mjs.
func TestThePageBringsThingsBack(t *testing.T) {
	t.Parallel()
	drive(t, "back.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// The backup before a bad one is found and restored: see e2e/page/backups.mjs.
func TestThePageKnowsBackups(t *testing.T) {
	t.Parallel()
	drive(t, "backups.mjs", func(db *stardust.DB, _ string) (*server.Options, []string) {
		put := func(ctx context.Context, path, text string) {
			options := &stardust.PutOptions{Parents: true, File: &stardust.FileAttributes{Symlink: path == "latest.jpg"}}
			_, err := db.Tree().WithContext(ctx).Put(path, strings.NewReader(text), options)
			kit.Must(t, err)
		}
		put(t.Context(), "latest.jpg", "pictures/star.png")
		for _, text := range []string{"old", "good", "spoiled"} {
			kit.Must(t, (*core.DB)(db).Run(t.Context(), &core.RunOptions{Command: "import", Host: "laptop", Destinations: []string{"/backup"}}, func(run context.Context) error {
				put(run, "backup/a.txt", text)
				put(t.Context(), "other.txt", text)
				put(run, "backup/b.txt", text)
				put(run, "backup/"+text+".txt", text)
				if text != "spoiled" {
					return nil
				}
				_, err := db.Tree().Import(run, embed.FS{}, "/", &stardust.ImportOptions{Message: "after the upgrade", EndsRun: true})
				return err
			}))
		}
		runs, err := (*core.DB)(db).FinishedRuns()
		kit.Must(t, err)
		kit.Must(t, db.SetTag(t.Context(), "last-night", runs[1].Revision))
		return new(server.Options), nil
	})
}

// Two people work with it at once, and neither loses anything: see
// e2e/page/together.mjs.
func TestTwoUseThePageAtOnce(t *testing.T) {
	t.Parallel()
	drive(t, "together.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// A directory of a million entries costs no more than a screen of them: see
// e2e/page/million.mjs.
func TestAMillionEntriesAreShown(t *testing.T) {
	need.BeforeRelease(t)
	drive(t, "million.mjs", func(db *stardust.DB, _ string) (*server.Options, []string) {
		makeLarge(t, db.Tree(), "million", 1_000_000, "n%07d", nil)
		return new(server.Options), nil
	})
}

// makeLarge makes a directory of n children, named by their numbers: files of some contents
// in turn, or directories if there are none.
func makeLarge(t *testing.T, tree stardust.Tree, name string, n int, format string, contents []stardust.Digest) {
	t.Helper()
	directory, _, err := nodes.MakeDirectories(tree, name)
	for i := 0; i < n && err == nil; {
		nodes := make([]stardust.NewNode, min(4000, n-i))
		for j := range nodes {
			nodes[j] = stardust.NewNode{Name: fmt.Sprintf(format, i), Parent: directory.Entity}
			if len(contents) > 0 {
				nodes[j].Digest = &contents[i%len(contents)]
			}
			i++
		}
		_, err = tree.Create(nodes...)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Sorting and selections work in a folder of 100,000 files: see e2e/page/large.mjs.
func TestALargeFolderIsSortedAndSelected(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	drive(t, "large.mjs", func(db *stardust.DB, _ string) (*server.Options, []string) {
		small, errSmall := nodes.Resolve(db.Tree(), "readme.txt")
		larger, errLarger := nodes.Resolve(db.Tree(), "notes.md")
		if err := errors.Join(errSmall, errLarger); err != nil {
			t.Fatal(err)
		}
		makeLarge(t, db.Tree(), "large", 100_000, "IMG_%d.jpg", []stardust.Digest{small.Digest, larger.Digest})
		return new(server.Options), nil
	})
}

// What the page says of the past, of addresses and of errors is true: see e2e/page/truth.mjs.
func TestThePageTellsTheTruth(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	drive(t, "truth.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// Deleted files, the folder picker, photos, Markdown and CSV work: see e2e/page/everyday.mjs.
func TestThePageHasWhatPeopleReachFor(t *testing.T) {
	t.Parallel()
	drive(t, "everyday.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// Attributes are searched, shown and edited: see e2e/page/attributes.mjs.
func TestThePageSearchesAndEditsAttributes(t *testing.T) {
	t.Parallel()
	drive(t, "attributes.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// Results have columns, totals and no end, and files are labeled: see e2e/page/library.mjs.
func TestThePageServesALibraryOfDocuments(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	drive(t, "library.mjs", func(db *stardust.DB, _ string) (*server.Options, []string) {
		b := db.Tree().NewBatch(nil)
		for i := range 1500 {
			owner, labels := []string{"Ada Lovelace", "Ada Lovelace", "bob"}[i%3], []string{"paid tax", "paid", `"<b>R&D</b> a=b"`, "", "paid"}[i%5]
			attributes, err := stardust.Parse(fmt.Appendf(nil, `owner %q amount %d due "2026-05-%02d" labels [%s]`, owner, 1500-i, 1+i%28, labels), stardust.DUST)
			kit.Must(t, err)
			kit.Must(t, b.Put(fmt.Sprintf("bills/bill-%04d.txt", i), strings.NewReader("A bill"), &stardust.PutOptions{Parents: true, Attributes: attributes}))
		}
		_, err := b.Commit()
		kit.Must(t, err)
		return new(server.Options), nil
	})
}

// An action on all results of a search touches no other file: see e2e/page/results.mjs.
func TestAnActionTouchesOnlyWhatTheSearchShows(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	drive(t, "results.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// Words are found, labels narrow a search, and edits are read as they are typed: see e2e/page/typing.mjs.
func TestThePageUnderstandsWhatIsTyped(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	drive(t, "typing.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// A value that no file has is named, unclear input is refused, and equal names get numbers: see e2e/page/mistakes.mjs.
func TestThePageCatchesMistakes(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	drive(t, "mistakes.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// The focus is never lost, and axe-core finds no fault: see e2e/page/keys.mjs.
func TestThePageWorksByKeyboard(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	drive(t, "keys.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// CSV, Markdown and encodings are read as other programs save them, long files are compared, and an upload says what it
// replaced: see e2e/page/reading.mjs.
func TestThePageReadsFilesAsTheyAreSaved(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	drive(t, "reading.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// Ten tabs work, and tell of a lost server or login: see e2e/page/away.mjs.
func TestTabsFollowAServerThatComesAndGoes(t *testing.T) {
	t.Parallel()
	drive(t, "away.mjs", func(*stardust.DB, string) (*server.Options, []string) {
		people, err := accounts.Open(filepath.Join(t.TempDir(), "accounts"), true)
		if err == nil {
			err = people.SetUser(accounts.User{Name: "ann", Write: true}, "correct horse")
		}
		if err != nil {
			t.Fatal(err)
		}
		return &server.Options{Accounts: people}, nil
	})
}

// Users log in, and links show what they share: see e2e/page/people.mjs.
func TestThePageIsForThoseWhoMay(t *testing.T) {
	t.Parallel()
	drive(t, "people.mjs", func(db *stardust.DB, base string) (*server.Options, []string) {
		path := filepath.Join(t.TempDir(), "accounts")
		signedlink.WriteAccounts(t, path)
		people, err := accounts.Open(path, false)
		if err != nil {
			t.Fatal(err)
		}
		const password = "correct horse"
		old, err := nodes.Resolve(db.Tree(), "docs/guide.md")
		if err != nil {
			t.Fatal(err)
		}
		expires := time.Now().Add(time.Hour)
		file := signedlink.Sign(t, &accounts.Link{Root: "readme.txt", Expires: expires})
		directory := signedlink.Sign(t, &accounts.Link{Root: "docs", At: old.Revision - 1, Expires: expires})
		err = errors.Join(people.SetUser(accounts.User{Name: "ann", Write: true}, password), people.SetUser(accounts.User{Name: "guest", Root: "docs"}, password),
			people.SetUser(accounts.User{Name: "bob", Write: true, Root: "docs"}, password))
		if err != nil {
			t.Fatal(err)
		}
		return &server.Options{Accounts: people}, []string{base + "s/" + file + "/", base + "s/" + directory + "/"}
	})
}

// A typed value gets its type from its text alone: see e2e/page/values.mjs.
func TestThePageSaysHowItReadsAValue(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	drive(t, "values.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// Conditions ignore case and accents, and a delete spares what its search leaves out: see e2e/page/spelling.mjs.
func TestThePageSearchesAsAPersonMeansIt(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	drive(t, "spelling.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// A restore, an undo, a delete and an upload go by what was on the screen: see e2e/page/seen.mjs.
func TestAButtonActsOnWhatWasShown(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	drive(t, "seen.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// Work survives the end of a session for its own account, and for no other: see e2e/page/logins.mjs.
func TestThePageKeepsNothingForAnotherLogin(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	drive(t, "logins.mjs", func(db *stardust.DB, _ string) (*server.Options, []string) {
		const password = "correct horse"
		people, err := accounts.Open(filepath.Join(t.TempDir(), "accounts"), true)
		kit.Must(t, err)
		kit.Must(t, people.SetUser(accounts.User{Name: "ann", Write: true, Root: "docs"}, password))
		kit.Must(t, people.SetUser(accounts.User{Name: "bob", Write: true}, password))
		var ahead atomic.Int64
		control := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/later" {
				ahead.Add(int64(13 * time.Hour))
			} else if err := people.SetUser(accounts.User{Name: "bob", Write: true, Root: "pictures"}, password); err != nil {
				t.Error(err)
			}
		}))
		t.Cleanup(control.Close)
		_, err = db.Tree().WriteFile("control", []byte(control.URL), nil)
		kit.Must(t, err)
		return &server.Options{Accounts: people, Now: func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }}, nil
	})
}

// A double click, a second Enter and a slipped drag do nothing: see e2e/page/gate.mjs.
func TestInputThatComesTooFastIsDropped(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	drive(t, "gate.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// Each action meets a double click, another's change and a lost answer: see e2e/page/actions.mjs.
func TestEveryActionActsOnceOnWhatWasShown(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	drive(t, "actions.mjs", func(*stardust.DB, string) (*server.Options, []string) {
		people, err := accounts.Open(filepath.Join(t.TempDir(), "accounts"), true)
		kit.Must(t, err)
		for _, name := range []string{"ann", "bob"} {
			kit.Must(t, people.SetUser(accounts.User{Name: name, Write: true}, "correct horse"))
		}
		return &server.Options{Accounts: people}, nil
	})
}

// Values of another type are named, and amounts, dates and labels are read as they are written: see e2e/page/compared.mjs.
func TestASearchSaysWhatItCouldNotCompare(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	drive(t, "compared.mjs", func(*stardust.DB, string) (*server.Options, []string) { return new(server.Options), nil })
}

// Pictures, tables and the database's name are current, and lost work is named: see e2e/page/current.mjs.
func TestWhatThePageShowsIsCurrent(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	work, other, private := openDB(t), openDB(t), openDB(t)
	fill(t, work.Tree())
	var current atomic.Pointer[server.Server]
	serve := func(db *stardust.DB) {
		site := func(db *stardust.DB, name string) *server.Site {
			return server.NewSite(db, &server.Options{Name: name, Token: "the-token-of-this-test", Uploads: filepath.Join(t.TempDir(), "uploads")})
		}
		current.Store(server.NewServer([]*server.Site{site(db, "work"), site(private, "private")}, nil))
	}
	serve(work)
	served := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { current.Load().ServeHTTP(w, r) }))
	defer served.Close()
	control := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		serve(other)
		served.CloseClientConnections()
	}))
	defer control.Close()
	_, err := work.Tree().WriteFile("control", []byte(control.URL), nil)
	kit.Must(t, err)
	runScript(t, "current.mjs", served.URL+"/work/")
}

func openDB(t *testing.T) *stardust.DB {
	t.Helper()
	db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	kit.Must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// drive runs a script against a server.
func drive(t *testing.T, script string, prepare func(db *stardust.DB, base string) (*server.Options, []string)) {
	t.Helper()
	need.Ask(t, need.Playwright, need.Node, need.Chromium) // before a large database is made
	db := openDB(t)
	fill(t, db.Tree())
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	base := "http://" + listener.Addr().String() + "/"
	options, arguments := prepare(db, base)
	ctx, cancel := context.WithCancel(t.Context())
	options.Closing, options.Uploads = ctx.Done(), filepath.Join(t.TempDir(), "uploads")
	served := make(chan error, 1)
	go func() {
		served <- server.NewServer([]*server.Site{server.NewSite(db, options)}, nil).Serve(ctx, listener)
	}()
	defer func() {
		cancel()
		if stopped := <-served; stopped != nil {
			t.Errorf("the end of the server: %v", stopped)
		}
	}()
	runScript(t, script, base, arguments...)
}

// runScript runs a script of e2e/page with the address of a database.
func runScript(t *testing.T, script, base string, arguments ...string) {
	t.Helper()
	need.Ask(t, need.Playwright)
	node, browser := need.Program(t, need.Node), cmp.Or(os.Getenv(firefoxVariable), need.Program(t, need.Chromium))
	arguments = append([]string{script, base, browser}, append(arguments, os.Getenv(shotsVariable))...)
	cmd := exec.CommandContext(t.Context(), node, arguments...)
	cmd.Dir = filepath.Join("..", "..", "..", "e2e", "page")
	if _, err := os.ReadDir(cmd.Dir); err != nil { // so that go test sees when a script has changed, and runs it again
		t.Fatal(err)
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	} else {
		t.Logf("%s", out)
	}
}

// fill creates the content that the page displays.
func fill(t *testing.T, tree stardust.Tree) {
	t.Helper()
	picture := image.NewRGBA(image.Rect(0, 0, 320, 200))
	for x := range 320 {
		for y := range 200 {
			picture.Set(x, y, color.RGBA{uint8(40 + x/2), uint8(30 + y/2), uint8(160 + x/4), 255})
		}
	}
	var encoded bytes.Buffer
	if err := png.Encode(&encoded, picture); err != nil {
		t.Fatal(err)
	}
	for _, file := range [][2]string{
		{"docs/guide.md", "# Guide\n\nThe first way to do it.\nWhat stays.\n"},
		{"docs/guide.md", "# Guide\n\nThe second way to do it, which is better.\nWhat stays.\n"},
		{"docs/plan.txt", strings.Repeat("A line of the plan.\n", 40)},
		{"pictures/star.png", encoded.String()},
		{"readme.txt", "Hello.\n"},
		{"notes.md", "# Notes\n"},
		{"report.pdf", "%PDF-1.4\n"},
		{"song.mp3", strings.Repeat("x", 300_000)},
		{"film.webm", strings.Repeat("y", 3_000_000)},
		{"archive.tar", strings.Repeat("z", 12_000)},
	} {
		if _, err := tree.Put(file[0], strings.NewReader(file[1]), &stardust.PutOptions{Parents: true}); err != nil {
			t.Fatal(err)
		}
	}
	nodes := []stardust.NewNode{{Name: "many"}}
	for i := range 900 {
		nodes = append(nodes, stardust.NewNode{Name: fmt.Sprintf("%04d", i), Under: 1})
	}
	if _, err := tree.Create(nodes...); err != nil {
		t.Fatal(err)
	}
}
