package containers

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
	"github.com/stardustdb/stardust/internal/testing/s3test"
)

// inContainer runs a script in a new directory, with mounts of its own and no other environment than env. The script
// must succeed. It returns all that the script has printed.
func inContainer(t *testing.T, script string, env ...string) string {
	t.Helper()
	need.Ask(t, need.Mount)
	cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-euc", script)
	cmd.Dir = kit.PlainDir(t)
	cmd.Env = append(env, "stardust="+peertest.Program(t), "PATH=/usr/bin:/bin:/usr/sbin:/sbin")
	said, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	return string(said)
}

func wantSaid(t *testing.T, said string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(said, text) {
			t.Errorf("%q is missing from:\n%s", text, said)
		}
	}
}

func TestAJobFitsASmallContainerWithAReadOnlyRootAndNoHome(t *testing.T) {
	need.BeforeRelease(t)
	need.Ask(t, need.MemoryLimit, need.Curl)
	server := s3test.Start(t, nil)
	server.Bucket(t, "apps")
	group, err := need.NewMemoryGroup(256 << 20)
	kit.Must(t, err)
	defer os.Remove(group)
	said := inContainer(t, `
		echo 0 >"$group/cgroup.procs"
		mount --bind . . && cd "$PWD"
		mount -o remount,bind,ro /
		head -c 400M /dev/urandom | tee video | $stardust put app.stardust - /video

		$stardust serve app.stardust --listen '' --socket socket & server=$!
		until [ -S socket ]; do kill -0 $server; sleep 0.1; done
		head -c 100M /dev/urandom | curl -sSf --unix-socket socket -T - http://localhost/v1/files/upload >/dev/null
		curl -sSf --unix-socket socket http://localhost/v1/files/video | cmp - video
		kill $server && wait $server

		# A small service keeps 64 MiB beside each of the two pushes.
		dd if=/dev/zero bs=64M count=1 2>/dev/null | sleep 900 &
		$stardust push app.stardust s3://apps/pushed
		TMPDIR=$PWD $stardust create s3://apps/replicated
		$stardust replicate app.stardust s3://apps/replicated --stop-timeout 10m -- true
		kill $!

		$stardust clone s3://apps/pushed clone.stardust
		$stardust cat clone.stardust /video | cmp - video
		$stardust check s3://apps/replicated --read
		$stardust forget clone.stardust --path /upload
		$stardust compact clone.stardust
		$stardust check clone.stardust`,
		"group="+group, "GOMAXPROCS=32", "TMPDIR=/usr", "AWS_ENDPOINT_URL="+server.Endpoint,
		"AWS_ACCESS_KEY_ID="+s3test.AccessKey, "AWS_SECRET_ACCESS_KEY="+s3test.SecretKey, "AWS_REGION="+s3test.Region)
	wantSaid(t, said, "The file took 50")
	wantNoKill(t, group)
}

// One revision's files are forgotten in one commit, which another machine then applies in one.
func TestABucketForgetsAThirdOfAMillionFilesInASmallContainer(t *testing.T) {
	need.BeforeRelease(t)
	need.Ask(t, need.MemoryLimit)
	group, err := need.NewMemoryGroup(256 << 20)
	kit.Must(t, err)
	defer os.Remove(group)
	said := inContainer(t, `
		export XDG_CACHE_HOME=$PWD/cache
		url=file://$PWD/bucket
		mkdir files && mount -t tmpfs none files # a disk can take a quarter of an hour to delete them
		head -c 35000000 /dev/urandom | split -b 100 -a 4 - files/
		$stardust create $url && $stardust import $url files /files
		find files -type f -delete && touch files/last && $stardust import $url files /files --delete
		cp -a cache other

		echo 0 >"$group/cgroup.procs"
		$stardust forget $url --keep-last 1
		XDG_CACHE_HOME=$PWD/other $stardust ls $url /files`, "group="+group)
	wantSaid(t, said, "350000 payloads", "last")
	wantNoKill(t, group)
}

func wantNoKill(t *testing.T, group string) {
	t.Helper()
	for _, events := range []string{"memory.events", "memory.oom_control"} { // of the two versions of cgroups
		counts, err := os.ReadFile(group + "/" + events)
		if err == nil && !strings.Contains(string(counts), "oom_kill 0") {
			t.Errorf("a process was killed for want of memory:\n%s", counts)
		}
	}
}

func TestAFileThatIsMountedAloneCanOnlyBeRead(t *testing.T) {
	said := inContainer(t, `
		mkdir host alone whole && touch alone/app.stardust
		$stardust create host/app.stardust
		mount --bind host whole && ln -s ../whole/app.stardust alone/to-whole && ln -s alone/app.stardust to-alone
		$stardust mkdir whole/app.stardust /stored && $stardust mkdir alone/to-whole /linked
		mount --bind host/app.stardust alone/app.stardust && cp host/app.stardust before
		for file in alone/app.stardust to-alone; do $stardust mkdir $file /refused && exit 1; done
		cmp before host/app.stardust && $stardust ls alone/app.stardust`)
	if strings.Count(said, "mount the directory instead") != 2 {
		t.Errorf("want two refusals:\n%s", said)
	}
	wantSaid(t, said, "stored", "linked")
}

// A full XFS refuses new files in the same way.
func TestAVolumeWithoutInodesIsFullAndCanBeRead(t *testing.T) {
	said := inContainer(t, `
		mount -t tmpfs -o nr_inodes=20 none . && cd "$PWD"
		echo still there | $stardust put db - /a
		i=0; while touch other$i 2>/dev/null; do i=$((i+1)); done
		$stardust cat db /a
		for command in "rm db /a" "compact db"; do $stardust $command && exit 1; done
		rm other0; $stardust rm db /a && exit 1
		rm other*; $stardust rm db /a`)
	if strings.Count(said, "the disk is full") != 3 || !strings.Contains(said, "still there") || strings.Contains(said, "no database") {
		t.Errorf("want one read and three full disks:\n%s", said)
	}
}

func TestErrorsAboutScratchSpaceNameTheirVariables(t *testing.T) {
	said := inContainer(t, `
		mkdir bucket && echo hello | $stardust put db - /a && $stardust push db "file://$PWD/bucket"
		$stardust cat "file://$PWD/bucket" /a && exit 1
		XDG_CACHE_HOME=$PWD/cache $stardust cat "file://$PWD/bucket" /a`, "TMPDIR=/nonexistent")
	wantSaid(t, said, "TMPDIR", "XDG_CACHE_HOME", "/nonexistent", "\nhello\n")
}

// Debian's versions of gVisor lack the locks, or hide them. A later one may simply work.
func TestADatabaseOpensUnderGVisorOrTheErrorNamesIt(t *testing.T) {
	need.BeforeRelease(t)
	need.Ask(t, need.GVisor)
	said := inContainer(t, `runsc --network=none --ignore-cgroups do sh -c '
		echo hello | $stardust put /tmp/db - /a && $stardust cat /tmp/db /a; true'`)
	if !strings.HasSuffix(said, "hello\n") {
		wantSaid(t, said, "gVisor", "upgrade runsc")
	}
}
