package tutorials

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/peertest"
	"github.com/stardustdb/stardust/internal/testing/s3test"
)

// counterView is added to the tutorial's application. Each count leaves its number under the client's name for it.
const counterView = `
def count(request, name):
    def add(tx):
        number = str(int(tx.read_text("/counter")) + 1)
        tx.write_text("/counter", number)
        tx.write_text("/counted/" + name, number)
        return number
    return HttpResponse(default_storage.database.atomically(add))

urlpatterns.append(path("count/<name>", count))
`

// The content that the service begins with, and the size of an upload.
const videos, videoSize, uploadSize = 400, 512 << 10, 40 << 10

// fleet is the tutorial's service on several machines, and what they have acknowledged.
type fleet struct {
	*testing.T
	home, endpoint string
	env            []string
	machines       [3]atomic.Pointer[machine]

	mu      sync.Mutex
	uploads []int
	counts  map[string]string
}

// machine is one life of a machine.
type machine struct {
	dir, address string
	cmd          *exec.Cmd
	log          bytes.Buffer
	downloaded   atomic.Int64
	ending       atomic.Bool
}

func TestThreeLiveMachinesAreReplacedInTurnAndLoseNothing(t *testing.T) {
	need.Long(t)
	need.NoRace(t)
	if need.Short(t) {
		t.Skip("builds the program")
	}
	rounds := 4
	if os.Getenv(need.LongVariable) != "" {
		rounds = 30
	}
	f := newFleet(t)
	f.fillBucket()
	for i := range f.machines {
		f.machines[i].Store(f.start(i))
	}
	f.replaceInTurn(rounds)
}

// replaceInTurn replaces one machine in each round, under load, and then looks for all that was acknowledged.
func (f *fleet) replaceInTurn(rounds int) {
	ctx, stop := context.WithCancel(f.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	var numbers atomic.Int64
	for i := range 2 * len(f.machines) {
		request := []func(*machine, int) error{f.upload, f.count}[i%2]
		clients.Go(func() { f.load(ctx, &f.machines[i/2], &numbers, request) })
	}
	for round := range rounds {
		f.awaitWrites()
		slot := &f.machines[round%len(f.machines)]
		f.end(slot.Load(), round%4)
		slot.Store(f.start(round))
	}
	f.awaitWrites()
	stop()
	clients.Wait()
	for i := range f.machines {
		f.end(f.machines[i].Load(), bySIGTERM)
	}
	f.verify()
}

func newFleet(t *testing.T) *fleet {
	need.Ask(t, need.CC, need.MinIO, need.PythonData, need.Django)
	source, err := filepath.Abs("../..")
	kit.Must(t, err)
	page, err := os.ReadFile(filepath.Join(source, "docs/tutorials/service.md"))
	kit.Must(t, err)
	server := s3test.StartMinIO(t)
	server.Bucket(t, "backups")
	f := &fleet{T: t, home: newHome(t, peertest.Program(t)), endpoint: server.Endpoint, counts: make(map[string]string)}
	f.env = append(environment(t, f.home), "AWS_ACCESS_KEY_ID="+s3test.AccessKey, "AWS_SECRET_ACCESS_KEY="+s3test.SecretKey, "AWS_REGION=us-east-1",
		fmt.Sprintf("PYTHONPATH=%[1]s:%[1]s/site:%s/bin/_django", f.home, source), "PYTHONDONTWRITEBYTECODE=1")
	f.run(strings.TrimPrefix(fmt.Sprintf(installForService, source), "$ "))
	for _, s := range steps(string(page)) {
		if strings.HasPrefix(s.command, "cat >") {
			f.run(s.command)
		}
	}
	f.run("cat >>app.py <<'END'\n" + counterView + "END")
	return f
}

func (f *fleet) fillBucket() {
	t := f.T
	db, tree, err := stardust.OpenTree(filepath.Join(f.home, "first"), nil)
	kit.Must(t, err)
	for n := range videos {
		_, err := tree.WriteFile(fmt.Sprint("video", n), noise.Bytes(uint64(1<<32+n), videoSize), nil)
		kit.Must(t, err)
	}
	_, err = tree.WriteFile("counter", []byte("0"), nil)
	kit.Must(t, err, db.Close())
	f.run("stardust mkdir first /counted && stardust push first " + f.url() + " && rm first")
}

func (f *fleet) url() string {
	return "'s3://backups/media?endpoint=" + f.endpoint + "&path-style=true'"
}

func (f *fleet) run(script string) {
	f.Helper()
	cmd := exec.CommandContext(f.Context(), "bash", "-c", script)
	cmd.Dir, cmd.Env = f.home, f.env
	if out, err := cmd.CombinedOutput(); err != nil {
		f.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// counting counts the bytes of an answer.
type counting struct {
	http.ResponseWriter
	bytes *atomic.Int64
}

func (c counting) Write(p []byte) (int, error) {
	c.bytes.Add(int64(len(p)))
	return c.ResponseWriter.Write(p)
}

// start runs the tutorial's start.sh on an empty disk, and returns once that has served a video.
// One machine in three runs no gc, whose reads would count as downloads.
func (f *fleet) start(video int) *machine {
	m := &machine{dir: f.TempDir(), address: peertest.Address(f)}
	forward := kit.Forward(f.endpoint)
	endpoint := kit.Serve(f, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { forward.ServeHTTP(counting{w, &m.downloaded}, r) }))
	script, err := os.ReadFile(filepath.Join(f.home, "start.sh"))
	kit.Must(f, err)
	collects, gc := video%len(f.machines) > 0, ""
	if collects {
		gc = "--gc-every 5s --gc-keep 0 --gc-keep-tombstones 0"
	}
	text := strings.ReplaceAll(string(script), "http://127.0.0.1:9000", endpoint)
	m.cmd = exec.Command("sh", append([]string{"-c", text, "start.sh", m.address + " --pid pid"}, strings.Fields(gc)...)...)
	f.launch(m)
	kit.Eventually(f, "a server", func() bool { return kit.Listens(f.Context(), m.address) })
	got, err := m.ask("GET", fmt.Sprint("media/video", video), "", nil)
	kit.Must(f, err)
	share := 100 * float64(m.downloaded.Load()) / (videos * videoSize)
	f.Logf("a new machine has served its first file after downloading %.2f %% of the content", share)
	if got != string(noise.Bytes(uint64(1<<32+video), videoSize)) || share >= 1 && !collects {
		f.Error("that is too much, or the file is wrong")
	}
	return m
}

// launch starts a machine's command, with some more variables.
func (f *fleet) launch(m *machine, env ...string) {
	m.cmd.Dir, m.cmd.Env, m.cmd.Stderr = m.dir, slices.Concat(f.env, env), &m.log
	kit.Must(f, m.cmd.Start())
	f.Cleanup(func() {
		f.end(m, bySIGKILL)
		if f.Failed() {
			f.Logf("the machine at %s:\n%s", m.address, &m.log)
		}
	})
}

// The ways in which a machine ends. Any other number means SIGTERM too.
const (
	bySIGTERM = iota
	bySIGKILL
	_
	byKillingTheHolder // its workers finish their requests
)

// end returns once all processes of a machine have ended, and its disk is gone.
func (f *fleet) end(m *machine, how int) {
	if m.ending.Swap(true) {
		return
	}
	signal := syscall.SIGTERM
	if how == bySIGKILL || how == byKillingTheHolder {
		signal = syscall.SIGKILL
	}
	text, _ := os.ReadFile(filepath.Join(m.dir, "pid"))
	server, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	_ = m.cmd.Process.Signal(signal)
	if how == bySIGKILL && server > 0 {
		_ = syscall.Kill(-server, signal)
	}
	err := m.cmd.Wait() // for all that have its standard error
	if err != nil && signal == syscall.SIGTERM {
		f.Errorf("the machine at %s has ended with %v", m.address, err)
	}
	kit.Must(f, os.RemoveAll(filepath.Join(m.dir, "data")))
}

func (m *machine) ask(method, path, kind string, body io.Reader) (string, error) {
	request, err := http.NewRequestWithContext(context.Background(), method, "http://"+m.address+"/"+path, body)
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", kind)
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s at %s: %s", method, path, m.address, answer.Status)
	}
	return string(text), err
}

// load sends requests to whichever machine has a slot. Only one that is ending may fail them.
func (f *fleet) load(ctx context.Context, slot *atomic.Pointer[machine], numbers *atomic.Int64, request func(*machine, int) error) {
	for ctx.Err() == nil {
		m := slot.Load()
		err := request(m, int(numbers.Add(1)))
		if err == nil {
			continue
		}
		if !m.ending.Load() {
			f.Error(err)
		}
		_ = kit.Poll(ctx, func() bool { return slot.Load() != m })
	}
}

func (f *fleet) upload(m *machine, n int) error {
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	file, _ := form.CreateFormFile("file", fmt.Sprint(n))
	_, _ = file.Write(noise.Bytes(uint64(n), uploadSize))
	_ = form.Close()
	_, err := m.ask("POST", "upload/ben", form.FormDataContentType(), &body)
	if err == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.uploads = append(f.uploads, n)
	}
	return err
}

func (f *fleet) count(m *machine, n int) error {
	number, err := m.ask("POST", fmt.Sprint("count/", n), "", nil)
	if err == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.counts[fmt.Sprint(n)] = number
	}
	return err
}

// awaitWrites waits for some more of each kind.
func (f *fleet) awaitWrites() {
	acknowledged := func() (uploads, counts int) {
		f.mu.Lock()
		defer f.mu.Unlock()
		return len(f.uploads), len(f.counts)
	}
	oldUploads, oldCounts := acknowledged()
	kit.Eventually(f, "more writes", func() bool {
		uploads, counts := acknowledged()
		return f.Failed() || uploads > oldUploads+10 && counts > oldCounts+10
	})
	if f.Failed() {
		f.FailNow()
	}
}

// verify looks for each acknowledged write in a clone of the bucket.
func (f *fleet) verify() {
	f.run("stardust clone " + f.url() + " last && stardust check last")
	db, tree, err := stardust.OpenTree(filepath.Join(f.home, "last"), nil)
	kit.Must(f, err)
	defer db.Close()
	read := func(path string) string {
		data, err := tree.ReadFile(path)
		kit.Must(f, err)
		return string(data)
	}
	for _, n := range f.uploads {
		if read(fmt.Sprint("ben/", n)) != string(noise.Bytes(uint64(n), uploadSize)) {
			f.Errorf("upload %d has other bytes", n)
		}
	}
	for file, err := range tree.List("ben") {
		if err != nil || strings.Contains(file.Name, "_") { // which Django adds to a name that is taken
			f.Errorf("%s is there twice, or %v", file.Name, err)
		}
	}
	for name, number := range f.counts {
		if got := read("counted/" + name); got != number {
			f.Errorf("count %s was acknowledged as %s, and is stored as %s", name, number, got)
		}
	}
	numbers := make(map[string]bool)
	for file, err := range tree.List("counted") {
		kit.Must(f, err)
		number := read("counted/" + file.Name)
		if numbers[number] {
			f.Errorf("two counts have the number %s", number)
		}
		numbers[number] = true
	}
	if got := read("counter"); got != fmt.Sprint(len(numbers)) {
		f.Errorf("the counter is %s after %d counts", got, len(numbers))
	}
	f.Logf("%d uploads and %d counts were acknowledged", len(f.uploads), len(f.counts))
}
