package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// startService starts a worker on a file, and returns its address.
func startService(t *testing.T, file string) (service *exec.Cmd, address string) {
	t.Helper()
	service = kit.Child(t, "TestService", file)
	service.Env, service.Stderr = append(service.Env, "GOGC=100"), os.Stderr
	out, err := service.StdoutPipe()
	must(t, cmp.Or(err, service.Start()))
	_, err = fmt.Fscanf(out, "http://%s\n", &address)
	must(t, err)
	return service, address
}

// attachment returns the content of the upload with a number.
func attachment(number uint64) []byte {
	return noise.Bytes(number, []int{100, 5000, 5000, 100_000}[number%4])
}

// uploadUntilFailure uploads the numbers from first on, and returns those that were acknowledged.
func uploadUntilFailure(ctx context.Context, address string, first uint64) (acknowledged []uint64) {
	for number := first; ; number++ {
		request, _ := http.NewRequestWithContext(ctx, http.MethodPut, fmt.Sprintf("http://%s/%d", address, number), bytes.NewReader(attachment(number)))
		response, err := http.DefaultClient.Do(request)
		if err != nil || response.Body.Close() != nil || response.StatusCode != http.StatusNoContent {
			return acknowledged
		}
		acknowledged = append(acknowledged, number)
	}
}

func TestAServiceThatIsStoppedInAnyWayStartsWithEveryAcknowledgedUpload(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	need.NotOnWindows(t, need.NoGuests)
	const workers, clients = 4, 8
	rounds := uint64(10)
	if os.Getenv(need.LongVariable) != "" {
		rounds = 200
	}
	file := filepath.Join(t.TempDir(), "db") // on a disk, where a writer spends its time in flushes
	random := rand.New(rand.NewPCG(1, 2))
	var all, latest []uint64
	for round := range rounds {
		services, addresses := make([]*exec.Cmd, workers), make([]string, workers)
		for i := range workers {
			services[i], addresses[i] = startService(t, file)
		}
		wantUploads(t, file, latest)
		all, latest = append(all, latest...), nil

		acknowledged := make([][]uint64, clients)
		var load sync.WaitGroup
		for i := range uint64(clients) {
			load.Go(func() { acknowledged[i] = uploadUntilFailure(t.Context(), addresses[i%workers], round<<32|i<<24) })
		}
		for _, i := range random.Perm(workers) {
			must(t, clock.Sleep(t.Context(), time.Duration(random.IntN(1<<random.IntN(9)))*time.Millisecond))
			must(t, services[i].Process.Signal([]os.Signal{syscall.SIGTERM, syscall.SIGKILL}[random.IntN(2)]))
		}
		for _, service := range services {
			_ = service.Wait() // it may have been killed
		}
		load.Wait()
		for _, numbers := range acknowledged {
			latest = append(latest, numbers...)
		}
	}
	all = append(all, latest...)
	wantUploads(t, file, all)
	db, err := stardust.Open(file, nil)
	must(t, err)
	defer db.Close()
	report, err := db.Check(t.Context(), nil)
	if err != nil || report.Damaged > 0 || uint64(len(all)) < rounds {
		t.Errorf("%d uploads; %v, %v", len(all), report.Problems, err)
	}
	t.Logf("%d stops, %d acknowledged uploads", rounds, len(all))
}

func wantUploads(t *testing.T, file string, numbers []uint64) {
	t.Helper()
	db, tree, err := stardust.OpenTree(file, &stardust.Options{ReadOnly: true})
	must(t, err)
	defer db.Close()
	for _, number := range numbers {
		got, err := tree.ReadFile(strconv.FormatUint(number, 10))
		if err != nil || !bytes.Equal(got, attachment(number)) {
			t.Fatalf("upload %d of round %d has %d bytes: %v", number, number>>32, len(got), err)
		}
	}
}

var must = kit.Must
