package main

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
)

// restoreLatency is how far away the bucket of the case restore is.
const restoreLatency = 50 * time.Millisecond

// restoreRun is MinIO behind a proxy that counts and delays requests.
type restoreRun struct {
	b        *bench
	proxy    *countingProxy
	packs    *atomic.Int64 // requests that read or write one of our packs
	endpoint string
	target   string
}

// restoreProgram is one program's backup in the bucket.
type restoreProgram struct {
	*backupProgram
	traffic traffic // of its last restore
}

// restoreFromBucket compares the manual's restore from a URL with restic's, on a machine without a cache.
func restoreFromBucket(b *bench) error {
	if !b.installed(restic) {
		return nil
	}
	server, err := b.startMinIO()
	if server == nil {
		return err
	}
	defer server.stop()
	proxy := newCountingProxy(server.endpoint)
	packs := new(atomic.Int64)
	endpoint, stop, err := b.serve(serveHTTP(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		<-time.After(restoreLatency)
		if r.Method != http.MethodHead && strings.Contains(r.URL.Path, "/packs/") {
			packs.Add(1)
		}
		proxy.ServeHTTP(w, r)
	})))
	if err != nil {
		return err
	}
	defer stop()
	targets, err := os.MkdirTemp(b.targets, "stardust-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(targets)
	r := &restoreRun{b, proxy, packs, endpoint, filepath.Join(targets, "restored")}
	sources, err := b.backupSources()
	for i := 0; i < len(sources) && err == nil; i++ {
		err = r.measure(sources[i])
	}
	return err
}

// startMinIO is startVersitygw for MinIO.
func (b *bench) startMinIO() (*versitygw, error) {
	program, err := exec.LookPath(filepath.Join("bin", "minio"))
	if err != nil {
		b.lacks("minio")
		return nil, nil
	}
	address, err := freeAddress(b.ctx)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(b.ctx, program, "server", "--quiet", "--address", address, filepath.Join(b.dir, "minio"))
	cmd.Env = []string{
		"MINIO_ROOT_USER=" + benchAccess, "MINIO_ROOT_PASSWORD=" + benchSecret, "HOME=" + b.dir,
		"MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CI_CD=on",
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	server := &versitygw{endpoint: "http://" + address, process: cmd}
	untilReady := func(o *awss3.Options) { o.RetryMaxAttempts = 10 }
	if _, err := server.client().CreateBucket(b.ctx, &awss3.CreateBucketInput{Bucket: aws.String(benchBucket)}, untilReady); err != nil {
		server.stop()
		return nil, fmt.Errorf("starting %s: %w", program, err)
	}
	return server, nil
}

// backUp has a program back a source up to a new repository at a URL.
func (r *restoreRun) backUp(p *backupProgram, url, source string) (_ *restoreProgram, err error) {
	p.env = slices.Concat(p.env, []string{
		"AWS_ACCESS_KEY_ID=" + benchAccess, "AWS_SECRET_ACCESS_KEY=" + benchSecret, "AWS_REGION=" + benchRegion, "AWS_EC2_METADATA_DISABLED=true",
	})
	p.stored = &repository{b: r.b, peer: p.peer, url: url}
	if err := p.stored.create(); err != nil {
		return nil, err
	}
	return &restoreProgram{backupProgram: p}, p.stored.run(p.add(url, source))
}

func (r *restoreRun) measure(source backupSource) error {
	programs, prefix := backupPrograms(), benchBucket+"/"+filepath.Base(source.path)
	ours, errOurs := r.backUp(programs[0], "s3://"+prefix+"/ours?endpoint="+r.endpoint, source.path)
	theirs, errTheirs := r.backUp(programs[1], "s3:"+r.endpoint+"/"+prefix+"/theirs", source.path)
	if err := errors.Join(errOurs, errTheirs); err != nil {
		return err
	}
	took, err := turns(r.b.ctx, r.b.rounds, r.restoring(ours, source), r.restoring(theirs, source))
	if err != nil {
		return err
	}
	compare := func(what string, bar, our, their float64) {
		details := fmt.Sprintf("stardust %.4g, restic %.4g", our, their)
		r.b.add(row{what: source.name + ": " + what + ", of restic's", ratio: our / their, bar: bar, atMost: true, details: details})
	}
	compare("requests", 3, float64(ours.traffic.requests), float64(theirs.traffic.requests))
	compare("MB moved", 1.2, float64(ours.traffic.bytes)/1e6, float64(theirs.traffic.bytes)/1e6)
	compare("seconds", 0.8, median(took[0].wall), median(took[1].wall))
	compare("seconds of CPU", 0, median(took[0].cpu), median(took[1].cpu))
	compare("MB of memory", 0, float64(ours.peak)/1e6, float64(theirs.peak)/1e6)
	r.packs.Store(0)
	err = ours.stored.run([]string{"forget", ours.stored.path, "--keep-daily", "7", "--compact"})
	details := fmt.Sprintf("%.1f MB moved in all", float64(r.proxy.taken().bytes)/1e6)
	r.b.add(row{what: source.name + ": packs that the first forget and compact move", ratio: float64(r.packs.Load()), details: details})
	return err
}

func (r *restoreRun) restoring(program *restoreProgram, source backupSource) step {
	s := (&backupRun{source: source, target: r.target}).restore(program.backupProgram)
	return step{
		before: func() error {
			r.proxy.taken()
			return errors.Join(os.RemoveAll(program.stored.home), os.Mkdir(program.stored.home, 0o700), s.before())
		},
		work: s.work,
		after: func() error {
			program.traffic = r.proxy.taken()
			return s.after()
		},
	}
}
