package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust"
	gateway "github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/testing/noise"
	memstore "github.com/stardustdb/stardust/objectstore/memory"
)

const (
	// The round trips of the live cases vary by a quarter around these. A listing takes as long as a read.
	liveWrite, liveRead = 45 * time.Millisecond, 30 * time.Millisecond
	// liveRate is how many bytes a second one connection uploads.
	liveRate = 50e6
)

// liveRig is an S3 bucket in memory at a distance, and the machines that run replicate on it.
type liveRig struct {
	*bench
	bucket            http.Handler
	program, endpoint string
	machines          []*liveMachine

	writes, downloaded atomic.Int64 // PUTs and listings; bytes
	names              atomic.Uint64
}

// withLiveRig calls fn with a bucket that has an empty database.
func (b *bench) withLiveRig(fn func(*liveRig) error) (err error) {
	r := &liveRig{bench: b}
	r.program, err = b.ourProgram()
	if err != nil {
		return err
	}
	r.bucket, err = gateway.NewHandler(memstore.New(nil), gateway.Options{
		Bucket: benchBucket, Region: benchRegion, Credentials: map[string]string{benchAccess: benchSecret},
	})
	if err != nil {
		return err
	}
	endpoint, stop, err := b.serve(serveHTTP(r))
	if err != nil {
		return err
	}
	defer stop()
	r.endpoint = endpoint
	if said, err := r.stardust("create", r.url()).CombinedOutput(); err != nil {
		return fmt.Errorf("create: %w: %s", err, said)
	}
	return errors.Join(fn(r), r.stopFrom(0))
}

// ServeHTTP lets a request take effect in the middle of its round trip.
func (r *liveRig) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	trip := liveWrite
	if request.Method == http.MethodGet || request.Method == http.MethodHead {
		trip = liveRead
	}
	if request.Method == http.MethodPut || request.URL.Query().Has("list-type") {
		r.writes.Add(1)
	}
	half := trip*3/8 + rand.N(trip/4)
	_ = clock.Sleep(context.Background(), half+time.Duration(float64(request.ContentLength)/liveRate*1e9)) // it never fails
	back := time.After(half)
	answer := httptest.NewRecorder()
	r.bucket.ServeHTTP(answer, request)
	<-back
	maps.Copy(w.Header(), answer.Header())
	w.WriteHeader(answer.Code)
	n, _ := answer.Body.WriteTo(w) // the client may have left
	r.downloaded.Add(n)
}

func (r *liveRig) url() string {
	return fmt.Sprintf("s3://%s/media?endpoint=%s&path-style=true", benchBucket, r.endpoint)
}

func (r *liveRig) stardust(args ...string) *exec.Cmd {
	cmd := r.command(r.program, args...)
	cmd.Env = append(os.Environ(), "AWS_ACCESS_KEY_ID="+benchAccess, "AWS_SECRET_ACCESS_KEY="+benchSecret, "AWS_REGION="+benchRegion,
		"XDG_CACHE_HOME="+filepath.Join(r.dir, "cache"))
	return cmd
}

// liveMachine is a replicate, with this process as its worker.
type liveMachine struct {
	rig     *liveRig
	db      *stardust.DB
	process *exec.Cmd
	input   io.Closer // of its command, which ends with it
}

// start returns a machine with a new disk, once its service runs.
func (r *liveRig) start(flags ...string) (*liveMachine, error) {
	dir, err := os.MkdirTemp(r.dir, "machine-")
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "db")
	args := append([]string{"replicate", path, r.url()}, flags...)
	m := &liveMachine{rig: r, process: r.stardust(append(args, "--", "sh", "-c", "echo; cat")...)}
	var log strings.Builder
	m.process.Stderr = &log
	output, errOutput := m.process.StdoutPipe()
	m.input, err = m.process.StdinPipe()
	if err := cmp.Or(errOutput, err, m.process.Start()); err != nil {
		return nil, err
	}
	if _, err := bufio.NewReader(output).ReadString('\n'); err != nil {
		return nil, fmt.Errorf("replicate: %w: %s", m.process.Wait(), &log)
	}
	r.machines = append(r.machines, m)
	m.db, _, err = stardust.OpenTree(path, &stardust.Options{Shared: true})
	return m, err
}

// grow starts machines as the manual does, until there are so many.
func (r *liveRig) grow(machines int) (err error) {
	for len(r.machines) < machines && err == nil {
		_, err = r.start("--live")
	}
	return err
}

// stopFrom ends all machines but the first few.
func (r *liveRig) stopFrom(first int) (err error) {
	for _, m := range r.machines[first:] {
		err = errors.Join(err, m.db.Close(), m.input.Close(), m.process.Wait())
	}
	r.machines = r.machines[:first]
	return err
}

// newFile returns a name and content that the bucket does not have.
func (r *liveRig) newFile(size int) (name string, data []byte) {
	n := r.names.Add(1)
	return fmt.Sprint("upload", n), noise.Bytes(n, size)
}

func (m *liveMachine) upload(size int) error {
	name, data := m.rig.newFile(size)
	_, err := m.db.Tree().WriteFile(name, data, nil)
	return err
}
