//go:build unix

package main

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/s3test"
)

// site is a directory in which a service runs, with its file db.
type site struct {
	t        *testing.T
	dir, url string
}

func newSite(t *testing.T) *site {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("GOGC", startsFast)
	return &site{t, t.TempDir(), "file://" + t.TempDir()}
}

// newService returns a site whose bucket has an empty database.
func newService(t *testing.T) *site {
	s := newSite(t)
	s.do("create", s.url)
	return s
}

// newS3Site returns a site whose bucket is on a server of its own.
func newS3Site(t *testing.T) (*site, *s3test.Server) {
	server := s3test.Start(t, nil)
	return siteOn(t, server), server
}

func siteOn(t *testing.T, server *s3test.Server) *site {
	t.Setenv("AWS_ACCESS_KEY_ID", s3test.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s3test.SecretKey)
	t.Setenv("AWS_REGION", s3test.Region)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	s := newSite(t)
	s.url = "s3://" + server.Bucket(t, "backups") + "/app?path-style=true&endpoint=" + server.Endpoint
	return s
}

// elsewhere returns another machine with the same bucket.
func (s *site) elsewhere() *site { return &site{s.t, s.t.TempDir(), s.url} }

// arguments make a command line that runs a script. Unless flags say otherwise, only the first and last push are made.
func (s *site) arguments(script string, flags ...string) []string {
	return append(append([]string{"replicate", "db", s.url, "--every", "1h"}, flags...), "--", "sh", "-c", script)
}

func (s *site) start(script string, flags ...string) *process {
	return start(s.t, s.dir, s.arguments(script, flags...)...)
}

// mustEnd waits for an exit code, and a text in what is left of standard error.
func (s *site) mustEnd(p *process, code int, text string) {
	s.t.Helper()
	got, stderr := p.end(s.t)
	if got != code || !strings.Contains(stderr, text) {
		s.t.Fatalf("%q: exit code %d, want %d and %q:\n%s", p.Args, got, code, text, stderr)
	}
}

func (s *site) do(args ...string) {
	s.t.Helper()
	s.mustEnd(start(s.t, s.dir, args...), 0, "")
}

// mustRestore checks what a machine with an empty disk lists.
func (s *site) mustRestore(want string, flags ...string) {
	s.t.Helper()
	p := s.elsewhere().start("stardust ls db "+strings.Join(flags, " "), flags...)
	s.mustEnd(p, 0, "restored db from")
	if p.stdout.String() != want {
		s.t.Fatalf("the restored file has %q, want %q", p.stdout.String(), want)
	}
}

// mustRefuse checks that no command is started, and no file made.
func (s *site) mustRefuse(code int, text string, flags ...string) {
	s.t.Helper()
	had := open.Exists(filepath.Join(s.dir, "db"))
	p := s.start("echo started", flags...)
	s.mustEnd(p, code, text)
	if p.stdout.Len() > 0 || had != open.Exists(filepath.Join(s.dir, "db")) {
		s.t.Fatalf("%q has started the command, or made a file", p.Args)
	}
}

func (s *site) signal(p *process, sig syscall.Signal) {
	s.t.Helper()
	if err := p.Process.Signal(sig); err != nil {
		s.t.Fatal(err)
	}
}

// idle ends a script: it says "ready", and waits so that its traps can run.
const idle = "\necho ready >&2; while :; do sleep 1 & wait; done"

func TestPushFollowPushesALastTimeHoweverItIsStopped(t *testing.T) {
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT} {
		if sig == syscall.SIGHUP && signal.Ignored(sig) { // the program would inherit that
			continue
		}
		s := newSite(t)
		s.do("mkdir", "db", "first")
		p := s.follow()
		s.do("mkdir", "db", "last")
		s.signal(p, sig)
		s.mustEnd(p, 0, "")
		s.mustRestore("first/\nlast/\n")
	}
}

// follow starts a push --follow, and waits for its first push. It makes no other until it is stopped.
func (s *site) follow(flags ...string) *process {
	s.t.Helper()
	read, write, err := os.Pipe()
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = read.Close() })
	p := startPrinting(s.t, s.dir, write, append([]string{"push", "db", s.url, "--follow", "--every", "1h"}, flags...)...)
	_ = write.Close() // the process has it
	if _, err := bufio.NewReader(read).ReadString('\n'); err != nil {
		s.t.Fatal(err)
	}
	return p
}

func TestPushFollowFailsAloudIfItStaysBehind(t *testing.T) {
	s, server := newS3Site(t)
	s.do("mkdir", "db", "first")
	p := s.follow("--stop-timeout", "100ms", "--quiet")
	server.Stop()
	s.do("mkdir", "db", "last")
	s.signal(p, syscall.SIGTERM)
	s.mustEnd(p, 1, "stopped while the bucket is behind; keep the file until stardust push db")
}

func TestPushFollowIsStoppedWhileItOpensTheBucket(t *testing.T) {
	s, server := newS3Site(t)
	s.do("mkdir", "db", "first")
	for _, answers := range []bool{false, true} {
		asked, ask := context.WithCancel(t.Context())
		allowed, allow := context.WithCancel(t.Context())
		slow := kit.Proxy(t, server.Endpoint, func(*http.Request) {
			ask()
			<-allowed.Done()
		})
		timeout := map[bool]string{false: "100ms", true: "1h"}[answers]
		p := start(t, s.dir, "push", "db", strings.Replace(s.url, server.Endpoint, slow, 1), "--follow", "--stop-timeout", timeout)
		<-asked.Done()
		s.signal(p, syscall.SIGTERM)
		if !answers {
			s.mustEnd(p, 1, "stopped while the bucket is behind")
			allow()
			continue
		}
		allow()
		s.mustEnd(p, 0, "")
		s.mustRestore("first/\n")
	}
}

func TestReplicateReturnsTheExitCodeOfItsCommand(t *testing.T) {
	s := newService(t)
	s.mustEnd(s.start("stardust mkdir db a; exit 7"), 7, "restored db from")
	s.mustEnd(s.start("stardust mkdir db b; kill -KILL $$"), 128+9, "")
	s.mustRestore("a/\nb/\n")
	s.mustEnd(start(t, s.dir, "replicate", "db", s.url, "--", "no-such-program"), 127, "no-such-program")
	s.mustEnd(start(t, s.dir, "replicate", "db", s.url, "true"), 2, "FILE URL -- COMMAND")
	s.mustEnd(start(t, s.dir, "replicate", s.url, "db", "--", "true"), 2, "the database file comes first")
}

func TestReplicatePassesSignalsOn(t *testing.T) {
	s := newService(t)
	p := s.start(`for s in INT QUIT USR1 USR2 HUP; do trap "echo got $s >&2" $s; done
		trap 'stardust mkdir db goodbye; exit 5' TERM` + idle)
	p.expect(t, "ready")
	for name, sig := range map[string]syscall.Signal{
		"INT": syscall.SIGINT, "QUIT": syscall.SIGQUIT, "USR1": syscall.SIGUSR1, "USR2": syscall.SIGUSR2, "HUP": syscall.SIGHUP,
	} {
		if sig != syscall.SIGHUP || !signal.Ignored(sig) {
			s.signal(p, sig)
			p.expect(t, "got "+name)
		}
	}
	s.signal(p, syscall.SIGTERM)
	s.mustEnd(p, 5, "")
	s.mustRestore("goodbye/\n")
}

// The shell in front dies at SIGTERM, and tells its worker nothing.
func TestReplicateWaitsForWorkersThatOutliveTheCommand(t *testing.T) {
	s := newService(t)
	p := s.start(`(trap 'stardust mkdir db late; exit' TERM` + idle + `) & wait`)
	p.expect(t, "ready")
	s.signal(p, syscall.SIGTERM)
	s.mustEnd(p, 128+15, "")
	s.mustRestore("late/\n")

	p = s.start(`(trap '' TERM`+idle+`) & wait`, "--stop-timeout", "100ms")
	p.expect(t, "ready")
	s.signal(p, syscall.SIGTERM)
	_, stderr := p.end(t) // which waits for all that have the pipe
	if !strings.Contains(stderr, "killing them") {
		t.Errorf("of a worker that does not stop, it says %q", stderr)
	}
}

func TestReplicateCatchesUpOrReplays(t *testing.T) {
	s := newService(t)
	other := s.elsewhere()
	s.mustEnd(s.start("stardust mkdir db a"), 0, "")
	s.mustEnd(other.start("stardust mkdir db b"), 0, "")
	// A reload must not keep it from stopping the command later.
	p := s.start(`stardust stat db b || exit; trap 'echo reloaded >&2' INT; trap 'exit 0' TERM`+idle, "--every", "10ms")
	p.expect(t, "db was behind, and has caught up")
	p.expect(t, "ready")
	s.signal(p, syscall.SIGINT)
	p.expect(t, "reloaded")
	s.signal(p, syscall.SIGSTOP) // or it might notice the other writer first, and then refuse our commit
	other.do("mkdir", s.url, "theirs")
	s.do("mkdir", "db", "ours")
	s.signal(p, syscall.SIGCONT)
	s.mustEnd(p, 1, "sh was stopped: ")
	s.do("stat", s.url, "ours")
	// The restart comes first: until then the overtaken machine keeps its claim, for which another would wait 30 seconds.
	s.mustEnd(s.start("stardust stat db theirs"), 0, "")
	s.mustRestore("a/\nb/\nours/\ntheirs/\n")

	s.do("mkdir", "db", "unattended")
	s.mustEnd(other.start("stardust mkdir db later"), 0, "")
	s.mustRefuse(1, "diverged")
}

func TestReplicateNamesTheConflictsOfItsLastCommits(t *testing.T) {
	s := newService(t)
	s.mustEnd(s.start("echo first | stardust put db - /a; stardust mkdir db gone"), 0, "")
	p := s.start(`trap 'exit 5' TERM` + idle)
	p.expect(t, "ready")
	s.signal(p, syscall.SIGSTOP) // or it would notice the other's commits, and refuse the service's
	kit.Must(t, os.WriteFile(filepath.Join(s.dir, "a"), []byte("ours"), 0o600))
	s.do("put", "db", "a", "/a")
	s.do("rm", "-r", "db", "gone")
	kit.Must(t, os.WriteFile(filepath.Join(s.dir, "a"), []byte("theirs"), 0o600))
	s.do("put", s.url, "a", "/a")
	s.do("mkdir", s.url, "gone/used")
	s.signal(p, syscall.SIGTERM)
	s.signal(p, syscall.SIGCONT)
	p.expectAll(t, "conflict: /a: this file's version is /a.conflict-", "conflict: /gone: this file's change was left out", "db.diverged has what was left out")
	s.mustEnd(p, 1, "db.diverged until you have copied what you need")
	s.mustEnd(s.elsewhere().start("stardust cat db $(stardust ls db | grep conflict) | grep ours"), 0, "")
}

func TestANewMachineTakesOverFromARunningOne(t *testing.T) {
	old, _ := newS3Site(t)
	old.do("create", old.url)
	running := old.start("trap 'exit 0' TERM" + idle)
	running.expect(t, "ready")
	old.do("mkdir", "db", "unpushed")

	next := old.elsewhere()
	successor := next.start("stardust stat db unpushed || exit; trap 'exit 0' TERM"+idle, "--every", "10ms")
	successor.expect(t, "waiting for the machine that runs")
	successor.expect(t, "ready")
	old.mustEnd(start(t, old.dir, "mkdir", "db", "lost"), 1, "another machine has taken over")
	old.mustEnd(running, 1, "sh was stopped: ")
	old.mustRefuse(1, "delete db-service to take the database back")

	next.do("mkdir", "db", "next")
	next.signal(successor, syscall.SIGTERM)
	next.mustEnd(successor, 0, "")
	old.mustEnd(old.start("stardust stat db next"), 0, "has caught up")
	old.mustRestore("next/\nunpushed/\n")
}

// The steps are those of docs/replicate.md.
func TestAServiceGoesBackToAPointInTime(t *testing.T) {
	s := newService(t)
	s.mustEnd(s.start("stardust mkdir db good"), 0, "")
	before := time.Now().Format(time.RFC3339Nano)
	s.mustEnd(s.start("stardust rm -r db good; stardust mkdir db bad"), 0, "")
	next := &site{t, s.dir, "file://" + t.TempDir()}
	s.do("clone", s.url, "past", "--at", before)
	s.mustEnd(start(t, s.dir, "push", "past", next.url), 0, "created the database")
	for _, mode := range [][]string{nil, {"--live"}} {
		next.mustRefuse(1, "move the file away", mode...)
	}
	s.mustEnd(start(t, s.dir, "mkdir", "db", "x", "--upstream", next.url), 1, "move the file away")
	kit.Must(t, os.Remove(filepath.Join(s.dir, "db")))
	s.mustEnd(next.start("stardust mkdir db new"), 0, "restored db from")
	next.mustRestore("good/\nnew/\n")
}

func TestReplicateTellsAnEmptyBucketFromAMistakeOrAnOutage(t *testing.T) {
	s, server := newS3Site(t)
	s.mustRefuse(1, "stardust create")
	s.do("create", s.url)
	s.mustEnd(s.start("stardust mkdir db a"), 0, "restored db from")
	empty := s.elsewhere()
	for _, dir := range []string{s.dir, empty.dir} {
		mistyped := &site{t, dir, strings.Replace(s.url, "backups", "backup", 1)}
		mistyped.mustRefuse(1, "NoSuchBucket")
		mistyped.url = strings.Replace(s.url, "/app", "/pap", 1)
		mistyped.mustRefuse(1, "stardust create")
		mistyped.mustRefuse(1, "stardust create", "--live")
	}
	unmounted := &site{t, empty.dir, "file://" + t.TempDir() + "/missing"}
	unmounted.mustRefuse(1, "no such directory")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
	s.mustRefuse(1, "SignatureDoesNotMatch")
	empty.mustRefuse(1, "SignatureDoesNotMatch")
	t.Setenv("AWS_SECRET_ACCESS_KEY", s3test.SecretKey)

	server.Stop()
	empty.mustRefuse(1, "sh was not started", "--outage-timeout", "1ms")
	s.mustEnd(s.start("stardust mkdir db b", "--stop-timeout", "100ms"), 1, "stopped while the bucket is behind")

	waiting := empty.start("stardust stat db a")
	waiting.expect(t, "waiting up to")
	s.signal(waiting, syscall.SIGSTOP) // or it would take over
	p := s.start("trap 'exit 0' TERM"+idle, "--metrics", "127.0.0.1:0")
	line, _ := p.stderr.ReadString('\n')
	_, url, _ := strings.Cut(strings.TrimSpace(line), "metrics at ")
	p.expect(t, "starting with db as it is")
	p.expectAll(t, "ready", "has been behind since")
	for _, name := range []string{"lag_seconds", "push_failures_total"} {
		if value := metric(t, url, name); value == "0" {
			t.Errorf("%s is 0 in an outage", name)
		}
	}
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	p.expect(t, "has caught up")
	if value := metric(t, url, "lag_seconds"); value != "0" {
		t.Errorf("the lag is %s after the outage", value)
	}
	s.signal(p, syscall.SIGTERM)
	s.mustEnd(p, 0, "")
	s.signal(waiting, syscall.SIGCONT)
	s.mustEnd(waiting, 0, "restored db from")
	s.mustRestore("a/\nb/\n")
}

// expectAll is expect for lines that come in any order.
func (p *process) expectAll(t *testing.T, texts ...string) {
	t.Helper()
	said := ""
	for _, text := range texts {
		for !strings.Contains(said, text) {
			line, err := p.stderr.ReadString('\n')
			if err != nil {
				t.Fatalf("%v never said %q:\n%s", p.Args, text, said)
			}
			said += line
		}
	}
}

func metric(t *testing.T, url, name string) string {
	t.Helper()
	answer, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	page, err := io.ReadAll(answer.Body)
	_, rest, found := strings.Cut(string(page), "\nstardust_bucket_"+name+" ")
	if err != nil || !found {
		t.Fatalf("%s is not in %q: %v", name, page, err)
	}
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

func TestReplicateContinuesARestoreThatWasEnded(t *testing.T) {
	s := newService(t)
	if err := os.WriteFile(filepath.Join(s.dir, "large"), noise.Bytes(1, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	s.mustEnd(s.start("stardust put db large /"), 0, "")
	next := s.elsewhere()
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		p := next.start("echo started", "--limit-download", "10kB")
		kit.Eventually(t, "the restore has begun", func() bool { return open.Exists(filepath.Join(next.dir, "db.clone")) })
		s.signal(p, sig)
		code, stderr := p.end(t)
		if code == 0 || p.stdout.Len() > 0 || open.Exists(filepath.Join(next.dir, "db")) {
			t.Fatalf("%v: exit code %d, %q, %s", sig, code, p.stdout.String(), stderr)
		}
	}
	wrong := &site{t, next.dir, "file://" + t.TempDir()}
	wrong.mustRefuse(1, "no database")
	s.mustEnd(next.start("stardust cat db large | cmp - "+filepath.Join(s.dir, "large")), 0, "restored db from")
}

func TestReplicateKeepsAnEncryptedDatabase(t *testing.T) {
	s := newSite(t)
	var keys [2]string
	for i := range keys {
		keys[i] = filepath.Join(t.TempDir(), "key")
		identity, err := age.GenerateX25519Identity()
		if err == nil {
			err = os.WriteFile(keys[i], []byte(identity.String()), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	s.do("create", s.url, "--encrypt", "--identity", keys[0])
	for _, name := range []string{"a", "b"} {
		s.mustEnd(s.start("stardust mkdir db --identity "+keys[0]+" "+name, "--encrypt", "--identity", keys[0]), 0, "")
	}
	s.elsewhere().mustRefuse(1, "is encrypted")
	s.elsewhere().mustRefuse(1, "sh was not started", "--encrypt", "--identity", keys[1])
	s.mustRestore("a/\nb/\n", "--identity", keys[0])
}

func TestCommandsAreGuestsOfALiveService(t *testing.T) {
	s := newService(t)
	kit.Must(t, os.WriteFile(filepath.Join(s.dir, "large"), noise.Bytes(1, 1<<20), 0o600))
	s.mustEnd(s.start("stardust put db large /large", "--live"), 0, "restored db from")
	next := s.elsewhere()
	p := next.start("stardust cat db /large | cmp - "+filepath.Join(s.dir, "large")+" && stardust mkdir db /next", "--live")
	next.mustEnd(p, 0, "restored db from")
	next.mustEnd(start(t, next.dir, "mkdir", "db", "/lost"), 1, "replicate --live")
	s.mustRestore("large\nnext/\n")
}
