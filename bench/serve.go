package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

const (
	serveClients  = 200
	serveFileSize = 1 << 20
	// serveTurns is how many requests "stardust serve" lets work at a time. The library gets as many callers.
	serveTurns = 12
)

// fileDoor is a way to write and read the files of the directory /load.
type fileDoor struct {
	callers int
	put     func(name string, body io.Reader, size int64) error
	get     func(name string) error
}

// serveLoad compares "stardust serve" under many clients with the library, and times small reads beside a large upload.
func serveLoad(b *bench) (err error) {
	program, err := b.ourProgram()
	if err != nil {
		return err
	}
	cmd := b.command(program, "serve", filepath.Join(b.dir, "served"), "--listen", "127.0.0.1:0", "--anonymous", "--max-connections", "1000")
	cmd.Env = append(os.Environ(), "STARDUST_ACCESS_KEY_ID="+benchAccess, "STARDUST_SECRET_ACCESS_KEY="+benchSecret)
	url, stop, err := startHolder(cmd, " at ")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	db, err := stardust.Open(filepath.Join(b.dir, "own"), &stardust.Options{MemoryBudget: 96 << 20, Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	if err != nil {
		return err
	}
	defer db.Close()
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: serveClients, DisableCompression: true}}
	defer client.CloseIdleConnections()
	err = b.httpDoor(client, url+"v1/directories/", false).put("load", nil, 0)
	if err != nil {
		return err
	}
	api := b.httpDoor(client, url+"v1/files/load/", false)
	doors := []fileDoor{libraryDoor(db), api, b.httpDoor(client, url+"load/", true), b.httpDoor(client, url+"dav/load/", false)}
	err = b.compareDoors([]string{"the library", "JSON API", "S3", "WebDAV"}, doors)
	if err != nil {
		return err
	}
	return b.readsBesideUpload(api)
}

// compareDoors adds the rates of writes and reads through each door, against those of the first.
func (b *bench) compareDoors(names []string, doors []fileDoor) error {
	files := max(1, b.size/serveFileSize)
	base, written := noise.Bytes(1, 16*serveFileSize), int64(0)
	var writes, reads []step
	for _, door := range doors {
		first := int64(0) // of the door's newest files
		each := func(fn func(n int64) error) error {
			var group errgroup.Group
			group.SetLimit(door.callers)
			for n := first; n < first+files; n++ {
				group.Go(func() error { return fn(n) })
			}
			return group.Wait()
		}
		writes = append(writes, step{work: func() error {
			first, written = written, written+files
			return each(func(n int64) error {
				return door.put(fmt.Sprint(n), bytes.NewReader(uniqueBody(base, n)), serveFileSize)
			})
		}})
		reads = append(reads, step{work: func() error {
			return each(func(n int64) error { return door.get(fmt.Sprint(n)) })
		}})
	}
	for i, steps := range [][]step{writes, reads} {
		took, err := turns(b.ctx, b.rounds, steps...)
		if err != nil {
			return err
		}
		for door := 1; door < len(doors); door++ {
			b.add(row{
				what:  fmt.Sprintf("%d clients, %s: %s of 1 MiB, rate of %s", serveClients, names[door], []string{"writes", "reads"}[i], names[0]),
				ratio: median(ratios(took[0].wall, took[door].wall)), bar: 0.7,
				details: fmt.Sprintf("%.0f and %.0f MB/s", took[door].rate(files*serveFileSize), took[0].rate(files*serveFileSize)),
			})
		}
	}
	return nil
}

// uniqueBody returns a part of base with a number all over it, so that none of its chunks is stored yet.
func uniqueBody(base []byte, n int64) []byte {
	body := bytes.Clone(base[n*serveFileSize%int64(len(base)):][:serveFileSize])
	for part := range slices.Chunk(body, 16<<10) {
		binary.LittleEndian.PutUint64(part, uint64(n))
	}
	return body
}

// readsBesideUpload adds how much a large upload slows the slowest of a hundred small reads.
func (b *bench) readsBesideUpload(door fileDoor) error {
	const smallSize = 4 << 10
	err := door.put("small", bytes.NewReader(noise.Bytes(2, smallSize)), smallSize)
	if err != nil {
		return err
	}
	var beside, alone []float64
	for round := range b.rounds {
		began := time.Now()
		busy, errBusy := slowReadDuring(door, func() error {
			return door.put("large", io.LimitReader(noise.Reader(uint64(3+round)), b.size), b.size)
		})
		idle, errIdle := slowReadDuring(door, func() error { return clock.Sleep(b.ctx, time.Since(began)) })
		if errBusy != nil || errIdle != nil {
			return errors.Join(errBusy, errIdle)
		}
		beside, alone = append(beside, busy), append(alone, idle)
	}
	b.add(row{
		what: "99th percentile of small reads beside an upload, times that without", ratio: median(ratios(beside, alone)), bar: 5, atMost: true,
		details: fmt.Sprintf("%.2f and %.2f ms", median(beside)*1e3, median(alone)*1e3),
	})
	return nil
}

// slowReadDuring reads the file "small" while work runs, and returns the 99th percentile of the times, in seconds.
func slowReadDuring(door fileDoor, work func() error) (float64, error) {
	done := make(chan error, 1)
	go func() { done <- work() }()
	var times []float64
	var err error
	for len(times) == 0 || len(done) == 0 && err == nil {
		began := time.Now()
		err = door.get("small")
		times = append(times, time.Since(began).Seconds())
	}
	slices.Sort(times)
	return times[len(times)*99/100], errors.Join(err, <-done)
}

func libraryDoor(db *stardust.DB) fileDoor {
	return fileDoor{
		callers: serveTurns,
		put: func(name string, body io.Reader, _ int64) error {
			_, err := db.Tree().Put("load/"+name, body, &stardust.PutOptions{Parents: true})
			return err
		},
		get: func(name string) error {
			record, err := nodes.Resolve(db.Tree(), "load/"+name)
			if err != nil {
				return err
			}
			content, err := db.Tree().Open(record.Digest)
			if err != nil {
				return err
			}
			defer content.Close()
			_, err = io.Copy(io.Discard, struct{ io.Reader }{content})
			return err
		},
	}
}

// httpDoor reaches the files below a URL. With isSigned, it speaks S3.
func (b *bench) httpDoor(client *http.Client, url string, isSigned bool) fileDoor {
	send := func(method, name string, body io.Reader, size int64) error {
		request, err := http.NewRequestWithContext(b.ctx, method, url+name, body)
		if err != nil {
			return err
		}
		request.ContentLength = size
		if isSigned {
			err = signWithoutBody(b.ctx, request)
		}
		if err != nil {
			return err
		}
		answer, err := client.Do(request)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if answer.StatusCode >= http.StatusMultipleChoices {
			return fmt.Errorf("%s %s: %s", method, request.URL.Path, answer.Status)
		}
		_, err = io.Copy(io.Discard, answer.Body)
		return err
	}
	return fileDoor{
		callers: serveClients,
		put:     func(name string, body io.Reader, size int64) error { return send(http.MethodPut, name, body, size) },
		get:     func(name string) error { return send(http.MethodGet, name, nil, 0) },
	}
}

func signWithoutBody(ctx context.Context, request *http.Request) error {
	const unsigned = "UNSIGNED-PAYLOAD"
	request.Header.Set("X-Amz-Content-Sha256", unsigned)
	key := aws.Credentials{AccessKeyID: benchAccess, SecretAccessKey: benchSecret}
	return v4.NewSigner().SignHTTP(ctx, key, request, unsigned, "s3", benchRegion, time.Now())
}
