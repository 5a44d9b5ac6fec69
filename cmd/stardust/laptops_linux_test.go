package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/s3test"
)

// laptop is a machine with a home, in which its cache lies.
type laptop struct {
	t               *testing.T
	name, home, url string
	identity        string
}

func (l *laptop) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(l.t.Context(), "stardust", append(args, "--identity", l.identity)...)
	cmd.Dir = filepath.Dir(l.home)
	cmd.Env = []string{
		"HOME=" + l.home, "PATH=" + os.Getenv("PATH"), "TMPDIR=" + os.TempDir(), "GOGC=" + startsFast, "AWS_EC2_METADATA_DISABLED=true",
		"AWS_ACCESS_KEY_ID=" + s3test.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s3test.SecretKey, "AWS_REGION=" + s3test.Region,
	}
	return cmd
}

// run may be called from any goroutine.
func (l *laptop) run(args ...string) string {
	out, err := l.command(args...).CombinedOutput()
	if err != nil {
		l.t.Errorf("%s: %v: %v\n%s", l.name, args, err, out)
	}
	return string(out)
}

func (l *laptop) importing() []string {
	return []string{"import", l.url, l.home, "/" + l.name, "--delete", "--host", l.name}
}

// night is the recipe of docs/bucket.md, with a rule that bites within one day.
func (l *laptop) night() string {
	return l.run(l.importing()...) + l.run("forget", l.url, "--in", "/"+l.name, "--keep-last", "2", "--compact")
}

// work changes the files.
func (l *laptop) work(day int, random *rand.Rand) {
	thesis := fmt.Sprintf("%s on day %d", l.name, day)
	files := map[string]string{"docs/thesis": thesis, "docs/film": string(noise.Bytes(random.Uint64(), 2<<20))}
	for i := range 20 {
		files[fmt.Sprintf("docs/note%d", random.IntN(60))] = fmt.Sprint(thesis, i)
	}
	saveFiles(l.t, l.home, files)
	_ = os.Remove(fmt.Sprintf("%s/docs/note%d", l.home, random.IntN(60))) // it may not be there
}

// killedImport ends an import once it has begun to read a file that it cannot finish.
func (l *laptop) killedImport() {
	endless := filepath.Join(l.home, "docs/endless")
	saveFiles(l.t, l.home, map[string]string{"docs/endless": string(noise.Bytes(1, 1<<20))})
	if err := os.Truncate(endless, 1<<40); err != nil {
		l.t.Fatal(err)
	}
	defer os.Remove(endless)
	read := watchReads(l.t, filepath.Dir(endless))
	cmd := l.command(l.importing()...)
	if err := cmd.Start(); err != nil {
		l.t.Fatal(err)
	}
	kit.Eventually(l.t, "the import reads the endless file", func() bool { return slices.Contains(read(), "endless") })
	// Meanwhile this machine can read, and a second job is told why it cannot write.
	l.run("ls", l.url)
	if out, err := l.command("mkdir", l.url, "second", "--lock-timeout", "0").CombinedOutput(); err == nil || !strings.Contains(string(out), "another command on this machine") {
		l.t.Errorf("a second writer: %v: %s", err, out)
	}
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
}

func TestThreeLaptopsAndAFire(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	server := s3test.StartMinIO(t)
	dir := t.TempDir()
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	saveFiles(t, dir, map[string]string{"identity": identity.String()})
	url := "s3://" + server.Bucket(t, "backups") + "/home?path-style=true&endpoint=" + server.Endpoint
	newLaptop := func(name string) *laptop {
		return &laptop{t: t, name: name, home: filepath.Join(dir, name), url: url, identity: filepath.Join(dir, "identity")}
	}
	laptops := []*laptop{newLaptop("one"), newLaptop("two"), newLaptop("three")}
	laptops[0].run("create", url, "--encrypt")

	random := rand.New(rand.NewPCG(3, 5))
	const days = 4
	var lastChange time.Time
	for day := 1; day <= days && !t.Failed(); day++ {
		for _, l := range laptops {
			l.work(day, random)
		}
		lastChange = time.Now()
		var nights sync.WaitGroup
		for i, l := range laptops {
			switch {
			case day == 2 && i == 1:
				l.killedImport()
			case day == 3 && i == 0: // at any moment
				cmd := l.command(l.importing()...)
				if err := cmd.Start(); err != nil {
					t.Fatal(err)
				}
				time.AfterFunc(time.Duration(random.IntN(500))*time.Millisecond, func() { _ = cmd.Process.Kill() })
				_ = cmd.Wait()
			case day == 3 && i == 2:
				shell(t, l.home, "rm -r .cache")
			}
			nights.Go(func() { l.night() })
		}
		nights.Wait()
	}

	// An import reads a file again if that had changed less than two seconds before the last one.
	quiet := laptops[1]
	time.Sleep(time.Until(lastChange.Add(2 * time.Second))) //nolint:forbidigo // change times come from the real clock
	quiet.night()
	laptops[0].run("put", url, "identity", "/one/extra")
	laptops[0].night()
	read := watchReads(t, quiet.home+"/docs")
	if said, files := quiet.night(), read(); len(files) > 0 || !strings.Contains(said, "as before") {
		t.Errorf("an unchanged night read %v: %s", files, said)
	}

	rescue := newLaptop("rescue")
	rescue.run("compact", url, "--keep", "0")
	rescue.run("check", url, "--read")
	for _, l := range laptops {
		if said := rescue.run("export", url, l.name, l.name+".restored"); strings.Contains(said, "warning") {
			t.Error(said)
		}
		shell(t, dir, "diff -r "+l.name+"/docs "+l.name+".restored/docs; test ! -e "+l.name+".restored/.cache/stardust/replicas")
		if log := rescue.run("log", url, l.name+"/docs/thesis"); strings.Count(log, "\n") >= days {
			t.Errorf("nothing has expired:\n%s", log)
		}
	}
	rescue.run("restore", url, "two/docs/thesis", "--previous")
	if got := rescue.run("cat", url, "two/docs/thesis"); got != "two on day 3" {
		t.Errorf("the night before has %q", got)
	}
}

func TestAFullCacheIsNamedAndLosesNothing(t *testing.T) {
	need.NoRace(t)
	need.Ask(t, need.Mount)
	t.Parallel()
	dir := t.TempDir()
	saveFiles(t, dir, map[string]string{"src/small": "kept", "cache/x": ""})
	cache := filepath.Join(dir, "cache")
	if err := syscall.Mount("tmpfs", cache, "tmpfs", 0, "size=8m"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(cache, syscall.MNT_DETACH) })
	shell(t, dir, "stardust create file:bucket; stardust import file:bucket src")
	saveFiles(t, dir, map[string]string{"src/large": string(noise.Bytes(1, 12<<20))})
	for _, before := range []string{"true", "cat /dev/zero >cache/filler || true", "rm -r cache/stardust; cat /dev/zero >>cache/filler || true"} {
		said := shell(t, dir, before+"; if stardust import file:bucket src; then exit 1; fi")
		if !strings.Contains(said, "is full; make room there, or name another with XDG_CACHE_HOME") {
			t.Errorf("after %s: %s", before, said)
		}
	}
	shell(t, dir, `
		export XDG_CACHE_HOME=$PWD/roomy
		stardust check file:bucket --read
		stardust import file:bucket src
		stardust export file:bucket out
		diff -r src out`)
}
