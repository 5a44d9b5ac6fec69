package lake

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/azuretest"
	"github.com/stardustdb/stardust/internal/testing/gcstest"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
	"github.com/stardustdb/stardust/internal/testing/s3test"
)

// lab is a MinIO server with the bucket "lab", and the library that programs load.
type lab struct{ source, library, endpoint string }

func newLab(t *testing.T) *lab {
	if need.Short(t) {
		t.Skip("builds the library")
	}
	need.Ask(t, need.CC, need.MinIO)
	source, err := filepath.Abs("../..")
	kit.Must(t, err)
	library := peertest.Library(t)
	server := s3test.StartMinIO(t)
	server.Bucket(t, "lab")
	return &lab{source, library, server.Endpoint}
}

// machine returns the whole environment of a machine with an empty cache, whose requests go to an endpoint.
func (l *lab) machine(t *testing.T, endpoint string) []string {
	home := t.TempDir()
	return []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + home, "TMPDIR=" + home, "STARDUST_LIBRARY=" + l.library, "PYTHONDONTWRITEBYTECODE=1",
		"PYTHONPATH=" + filepath.Join(l.source, "bindings", "python"), "AWS_ENDPOINT_URL=" + endpoint, "AWS_EC2_METADATA_DISABLED=true",
		"AWS_ACCESS_KEY_ID=" + s3test.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s3test.SecretKey, "AWS_REGION=" + s3test.Region,
	}
}

func run(t *testing.T, env []string, program string, arguments ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, arguments...)
	cmd.Env = env
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", program, err, out)
	}
	return string(out)
}

func (l *lab) pytest(t *testing.T, env []string, file string) {
	t.Helper()
	l.pytestWith(t, need.Program(t, need.PythonData), env, file)
}

func (l *lab) pytestWith(t *testing.T, python string, env []string, file string) {
	t.Helper()
	t.Log(run(t, env, python, "-m", "pytest", "-q", "-p", "no:cacheprovider", "-o", "faulthandler_timeout=120",
		"--basetemp", filepath.Join(need.FastDir(t), "temp"), filepath.Join("testdata", file)))
}

func TestProgramsOpenAURL(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	l := newLab(t)
	t.Run("Python", func(t *testing.T) {
		t.Parallel()
		path := "PYTHONPATH=" + filepath.Join(l.source, "bindings", "python") + ":" + need.Program(t, need.Django)
		l.pytest(t, append(l.machine(t, startLine(t, l.endpoint)), path, "STARDUST="+peertest.Program(t)), "test_lake.py")
	})
	t.Run("Google and Azure", func(t *testing.T) {
		t.Parallel()
		google, azure := gcstest.Start(t), azuretest.Start(t)
		google.Bucket(t, "lab")
		azure.Container(t, "lab")
		connection := fmt.Sprintf("AccountName=%s;AccountKey=%s;BlobEndpoint=%s", azuretest.Account, azuretest.Key, azure.Endpoint)
		// A search for Google's default credentials would end at the missing file.
		l.pytest(t, append(l.machine(t, l.endpoint), "LAKE_GOOGLE="+google.Endpoint, "LAKE_AZURE="+connection, "GOOGLE_APPLICATION_CREDENTIALS=missing"), "test_clouds.py")
	})
	t.Run("Node", func(t *testing.T) {
		t.Parallel()
		need.Ask(t, need.Koffi)
		run(t, l.machine(t, l.endpoint), need.Program(t, need.Node), filepath.Join("testdata", "lake.test.js"))
	})
	t.Run("C", func(t *testing.T) {
		t.Parallel()
		program := filepath.Join(t.TempDir(), "lake")
		run(t, os.Environ(), need.Program(t, need.CC), "-Wall", "-Wextra", "-Werror", "-I", filepath.Join(l.source, "cmd", "libstardust"),
			"-o", program, filepath.Join("testdata", "lake.c"), l.library, "-Wl,-rpath,"+filepath.Dir(l.library))
		run(t, l.machine(t, l.endpoint), program)
	})
}

func TestALargeFileTakesLittleMemory(t *testing.T) {
	need.NoRace(t)
	need.BeforeRelease(t)
	l := newLab(t)
	for _, kind := range []string{"noise", "weights"} {
		for _, action := range []string{"write", "read"} {
			t.Log(run(t, l.machine(t, l.endpoint), need.Program(t, need.PythonData), filepath.Join("testdata", "large.py"), action, kind, "1024"))
		}
	}
}

func TestATrainingJobWithRealLibraries(t *testing.T) {
	need.NoRace(t)
	need.BeforeRelease(t)
	python, l := need.Program(t, need.PythonModels), newLab(t)
	l.pytestWith(t, python, append(l.machine(t, startLine(t, l.endpoint)), "HF_UPDATE_DOWNLOAD_COUNTS=0"), "test_training.py")
}
