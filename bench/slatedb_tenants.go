package main

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/slatenode"
	"github.com/stardustdb/stardust/internal/testing/tenants"
)

// slateTenants counts what a service with 50 databases asks of its bucket: through a sidecar that holds ten, and directly.
func slateTenants(b *bench) error {
	if !b.pythonInstalled() {
		return nil
	}
	ours, err := b.runTenants(true)
	if err != nil {
		return err
	}
	direct, err := b.runTenants(false)
	if err != nil {
		return err
	}
	cell := func(t traffic) string { return fmt.Sprintf("%d requests, %.1f MB", t.requests, float64(t.bytes)/1e6) }
	b.figures.begin("traffic to the bucket", "sidecar", "direct")
	b.figures.line("the whole run", cell(ours.all), cell(direct.all))
	b.figures.line("all reads of SSTs", cell(ours.reads), cell(direct.reads))
	b.figures.line("reads of SSTs while the busy databases stay the same", cell(ours.settled), cell(direct.settled))
	b.figures.line("reads of SSTs for the last 1,000 gets", cell(ours.skewed), cell(direct.skewed))
	b.add(row{what: "skewed gets, SST reads of direct", ratio: float64(ours.skewed.requests) / float64(direct.skewed.requests), bar: 0.35, atMost: true})
	b.add(row{what: "a settled hot set, SST reads of direct", ratio: float64(ours.settled.requests) / float64(direct.settled.requests), bar: 0.05, atMost: true})
	return nil
}

type tenantTraffic struct{ all, reads, settled, skewed traffic }

func (b *bench) runTenants(hasSidecar bool) (counted tenantTraffic, _ error) {
	upstream, err := b.openUpstream()
	if err != nil {
		return counted, err
	}
	defer upstream.close()
	reads, others := newCountingProxy(upstream.url), newCountingProxy(upstream.url)
	endpoint, stop, err := b.serve(serveHTTP(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/compacted/") {
			reads.ServeHTTP(w, r)
		} else {
			others.ServeHTTP(w, r)
		}
	})))
	if err != nil {
		return counted, err
	}
	defer stop()
	service := tenants.Service{URL: "s3://" + fastBucket, Bucket: upstream.store, KillSidecar: func([]string) error { return nil }}
	if hasSidecar {
		sidecar := &tenantSidecar{b: b, upstream: endpoint}
		defer sidecar.kill()
		if err := sidecar.restart(tenants.SidecarFlags()); err != nil {
			return counted, err
		}
		endpoint, service.KillSidecar = "http://"+sidecar.address, sidecar.restart
	}
	service.StartWorker = func() (*slatenode.Worker, error) { return b.startPython(endpoint) }
	countInto := func(part *traffic) func(read func()) {
		return func(read func()) {
			counted.reads = counted.reads.plus(reads.taken())
			read()
			*part = part.plus(reads.taken())
		}
	}
	service.Settled, service.Skewed = countInto(&counted.settled), countInto(&counted.skewed)
	err = service.Run(b.ctx)
	counted.reads = counted.reads.plus(counted.settled).plus(counted.skewed).plus(reads.taken())
	counted.all = counted.reads.plus(others.taken())
	return counted, err
}

// tenantSidecar is a sidecar in a process of its own, so that it can be killed.
type tenantSidecar struct {
	b                 *bench
	upstream, address string
	process           *exec.Cmd // nil until it has started
}

func (s *tenantSidecar) restart(flags []string) error {
	s.kill()
	program, err := s.b.ourProgram()
	if err == nil && s.address == "" {
		s.address, err = freeAddress(s.b.ctx)
	}
	if err != nil {
		return err
	}
	url := "s3://" + fastBucket + "?region=" + benchRegion + "&endpoint=" + s.upstream
	args := []string{"mirror", "serve", "--upstream", url, "--dir", filepath.Join(s.b.dir, "sidecar"), "--listen", s.address}
	process := s.b.command(program, append(args, flags...)...)
	process.Env = []string{
		"AWS_ACCESS_KEY_ID=" + benchAccess, "AWS_SECRET_ACCESS_KEY=" + benchSecret, "AWS_EC2_METADATA_DISABLED=true",
		"STARDUST_ACCESS_KEY_ID=" + benchAccess, "STARDUST_SECRET_ACCESS_KEY=" + benchSecret, "HOME=" + s.b.dir,
	}
	if err := process.Start(); err != nil {
		return err
	}
	s.process = process
	ctx, cancel := context.WithTimeout(s.b.ctx, time.Minute)
	defer cancel()
	return kit.Poll(ctx, func() bool { return kit.Listens(ctx, s.address) })
}

func (s *tenantSidecar) kill() {
	if s.process != nil {
		_ = s.process.Process.Kill() // it may have ended
		_ = s.process.Wait()
	}
}
