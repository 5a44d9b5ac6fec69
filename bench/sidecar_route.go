package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// readRoute is one way to read a farBucket: directly, or through a cache in a process of its own.
type readRoute struct {
	b *bench
	// command returns the program and its arguments; nil reads directly.
	command func(address, dir string) []string
	folder  string // the path of the objects' URLs

	url     string
	dir     string
	process *exec.Cmd
	client  http.Client
}

// readRoutes returns the bucket itself, the sidecar and, if it is installed, rclone.
func (b *bench) readRoutes(bucket string) ([]*readRoute, error) {
	ours, err := b.ourProgram()
	if err != nil {
		return nil, err
	}
	folder := "/" + benchBucket + "/" + farFolder + "/"
	routes := []*readRoute{{b: b, url: bucket, folder: folder}, {b: b, folder: folder, command: func(address, dir string) []string {
		return []string{
			ours, "mirror", "serve", "--anonymous", "--listen", address, "--dir", dir, "--bucket", benchBucket, "--policy", "lru", "--limit", "1TiB", "--write-once",
			"--upstream", "s3://" + benchBucket + "?path-style=true&region=" + benchRegion + "&endpoint=" + bucket,
		}
	}}}
	rclone := filepath.Join("bin", "rclone") // Debian's has no S3 server
	if _, err := exec.LookPath(rclone); err != nil {
		b.lacks("rclone")
		return routes, nil //nolint:nilerr // the table says so
	}
	return append(routes, &readRoute{b: b, folder: "/" + farFolder + "/", command: func(address, dir string) []string {
		return []string{
			rclone, "serve", "s3", ":s3:" + benchBucket, "--addr", address, "--vfs-cache-mode", "full", "--cache-dir", dir, "--config", "",
			"--s3-provider", "Other", "--s3-endpoint", bucket, "--use-server-modtime", "--etag-hash", "",
		}
	}}), nil
}

// start starts the cache with an empty directory, and makes a first request, so that
// connections and names are in place.
func (s *readRoute) start() error {
	s.client = http.Client{Transport: &http.Transport{ReadBufferSize: 256 << 10}}
	if s.command != nil {
		address, err := freeAddress(s.b.ctx)
		if err != nil {
			return err
		}
		if s.dir, err = os.MkdirTemp(s.b.dir, "cache-"); err != nil {
			return err
		}
		args := s.command(address, s.dir)
		process := s.b.command(args[0], args[1:]...)
		process.Env = []string{"HOME=" + s.dir, "AWS_ACCESS_KEY_ID=" + benchAccess, "AWS_SECRET_ACCESS_KEY=" + benchSecret, "AWS_EC2_METADATA_DISABLED=true"}
		if err := process.Start(); err != nil {
			return err
		}
		s.url, s.process = "http://"+address, process
		if err := waitForListener(s.b.ctx, address); err != nil {
			return err
		}
	}
	_, err := s.get("first", 0, 1)
	return err
}

// stop ends the cache, if it runs, and removes its directory.
func (s *readRoute) stop() error {
	s.client.CloseIdleConnections()
	if s.process == nil {
		return nil
	}
	_ = s.process.Process.Kill() // it may have ended
	_ = s.process.Wait()
	s.process = nil
	return os.RemoveAll(s.dir)
}

// get reads length bytes of an object from an offset on, or all of it if the offset is negative,
// and returns the time to the first byte.
func (s *readRoute) get(name string, offset, length int64) (first time.Duration, err error) {
	request, err := http.NewRequestWithContext(s.b.ctx, http.MethodGet, s.url+s.folder+name, nil)
	if err != nil {
		return 0, err
	}
	if offset >= 0 {
		request.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+length-1))
	}
	begin := time.Now()
	response, err := s.client.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	buffer, got := make([]byte, min(length, 256<<10)), int64(0)
	for err == nil {
		var n int
		if n, err = response.Body.Read(buffer); got == 0 {
			first = time.Since(begin)
		}
		got += int64(n)
	}
	if err != io.EOF || response.StatusCode/100 != 2 || got != length {
		return 0, fmt.Errorf("%s: %s, %d of %d bytes: %w", request.URL, response.Status, got, length, err)
	}
	return first, nil
}
