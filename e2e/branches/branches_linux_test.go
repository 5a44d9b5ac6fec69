package branches

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

// user runs the program in a directory of its own.
type user struct {
	*testing.T

	program, home string
	env           []string
	rounds        int // of raceAndKill
}

// shell returns a command of the shell, which has the program as $S.
func (u *user) shell(line string) *exec.Cmd {
	cmd := exec.CommandContext(u.Context(), "sh", "-ec", line)
	cmd.Dir = u.home
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "S=" + u.program, "HOME=" + u.home, "AWS_EC2_METADATA_DISABLED=true"}, u.env...)
	return cmd
}

func (u *user) run(line string) string {
	u.Helper()
	return string(kit.Run(u.T, u.shell(line)))
}

// serve starts a server of the file served, and returns its address.
func (u *user) serve() string {
	u.run("$S mkdir served /bucket")
	return peertest.Start(u.T, func(host, port string) []string {
		keys := []string{"env", "STARDUST_ACCESS_KEY_ID=key", "STARDUST_SECRET_ACCESS_KEY=secret"}
		return append(keys, u.program, "serve", filepath.Join(u.home, "served"), "--listen", host+":"+port)
	})
}

func TestMerges(t *testing.T) {
	if need.Short(t) {
		t.Skip("builds the program")
	}
	need.Long(t)
	rounds := 4
	if os.Getenv(need.LongVariable) != "" {
		rounds = 40
	}
	program := peertest.Program(t)
	for name, test := range map[string]func(*user){
		"as a guest": asGuest, "encrypted": encrypted, "live on S3": liveOnS3, "after work on a mount": onMount, "after editors' saves": afterSaves,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(&user{T: t, program: program, home: kit.PlainDir(t), rounds: rounds})
		})
	}
}

func asGuest(u *user) {
	u.serve()
	raceAndKill(u, "served")
}

func encrypted(u *user) {
	key, err := age.GenerateX25519Identity()
	kit.Must(u, err)
	kit.Must(u, os.WriteFile(filepath.Join(u.home, "key"), []byte(key.String()), 0o600))
	u.run("$S create db --encrypt --recipient " + key.Recipient().String())
	raceAndKill(u, "db --identity key")
}

func liveOnS3(u *user) {
	u.env = []string{"AWS_ACCESS_KEY_ID=key", "AWS_SECRET_ACCESS_KEY=secret", "AWS_REGION=us-east-1", "AWS_ENDPOINT_URL=http://" + u.serve()}
	u.run("$S create s3://bucket/db --plain")
	raceAndKill(u, "s3://bucket/db")
}

// raceAndKill merges two branches that have changed the same files at once, and kills one of the merges. The target
// must have all files of one branch, and only that branch's tag must have moved.
func raceAndKill(u *user, database string) {
	const files = 40
	u.env = append(u.env, "DB="+database+" --quiet --lock-timeout 5m", fmt.Sprint("FILES=", files))
	u.run("$S mkdir $DB /app; mkdir new")
	lasted := time.Hour // of the last round's merges
	for round := range u.rounds {
		var merges []*exec.Cmd
		for _, side := range []string{"a", "b"} {
			name := fmt.Sprint("B=", side, round, "; export XDG_CACHE_HOME=~/", side, "; ")
			u.run(name + "$S branch $DB /app /$B; for i in $(seq $FILES); do echo $B >new/$i; done; $S import $DB new /$B --read-all")
			merges = append(merges, u.shell(name+"exec $S merge $DB /$B /app"))
		}
		began := time.Now()
		kit.Must(u, merges[0].Start())
		killer := time.AfterFunc(lasted*time.Duration(round*3%10+1)/10, func() { _ = merges[0].Process.Kill() })
		said, errSecond := merges[1].CombinedOutput()
		errFirst := merges[0].Wait()
		killer.Stop()
		lasted = time.Since(began)
		winner := "b"
		if strings.Contains(string(said), fmt.Sprint(files, " conflicts")) {
			winner = "a"
		}
		got := u.run("$S cat $DB $(seq -f /app/%g $FILES)")
		if errFirst == nil && errSecond == nil || got != strings.Repeat(fmt.Sprint(winner, round, "\n"), files) {
			u.Fatalf("round %d ended with %v and %v: %s\nThe files have %q", round, errFirst, errSecond, said, got)
		}
		// If a tag has moved without the files, the loser can be deleted. If the files came without it, a correction returns.
		u.run(fmt.Sprintf(`if $S branch $DB --delete /%[2]s%[3]d 2>said; then exit 1; fi; $S branch $DB --delete /%[2]s%[3]d --force
echo corrected | $S put $DB - /app/1; $S merge $DB /%[1]s%[3]d /app; $S cat $DB /app/1 | grep corrected; $S branch $DB --delete /%[1]s%[3]d`,
			winner, map[string]string{"a": "b", "b": "a"}[winner], round))
	}
	u.run("$S check $DB")
}

// mount serves the file db at m until the test ends.
func (u *user) mount() {
	mount := u.shell("exec $S mount db m")
	mount.Cancel = func() error { return mount.Process.Signal(os.Interrupt) }
	kit.Must(u, mount.Start())
	u.Cleanup(func() { _ = mount.Wait() }) // the results are checked already
	kit.Eventually(u, "the mount", func() bool { return u.shell("test -d m/try").Run() == nil })
}

func onMount(u *user) {
	need.Ask(u.T, need.FUSE)
	u.run(`mkdir app m; cd app; echo old | tee sed vim hard kept; ln hard twin; ln kept kept2; ln -s sed link; cd ..
$S import db app /app; $S branch db /app /try; $S patch db /app/sed '{owner ada}'`)
	u.mount()
	got := u.run(`cd m/try; sed -i s/old/new/ sed hard; mv vim vim~; echo new >vim; rm vim~; ln -sfn vim link; mv kept moved; cd ../..
chmod 600 m/app/vim; $S merge db /try /app >said; $S export db /app out --preserve hardlinks >said
$S find db /app --where owner=ada; cd out; cat sed vim hard twin; readlink link; stat -c %a vim; stat -c %h hard moved`)
	if strings.Join(strings.Fields(got), " ") != "/app/sed new new new old vim 600 1 2" {
		u.Errorf("the merge gives %q", got)
	}
}

// afterSaves saves labeled files on one side, while the other side labels them again. The second merge swaps the sides.
func afterSaves(u *user) {
	need.Ask(u.T, need.FUSE, need.Vim, need.Rsync)
	const functions = `
label() { for f in rsync sed vim; do $S patch db /$1/$f "$2" >said; done; }
save() {
	echo $2 >new; rsync -I new m/$1/rsync; sed -i "s/.*/$2/" m/$1/sed
	vim -N -u NONE -i NONE -es -c 'set backupskip= updatecount=200' -c "e m/$1/vim" -c "s/.*/$2/" -c wq
}
merge() { $S merge db /try /app --since fork >said; }
`
	u.run(functions + `mkdir app m; echo old | tee app/rsync app/sed app/vim
$S import db app /app; label app '{owner ada}'; $S branch db /app /try --tag fork`)
	u.mount()
	for _, step := range []struct{ script, where, content string }{
		{"save try one; label app '{seen 1}'; merge", "seen=1", "one"},
		{"$S tag db fork --force >said; save app two; label try '{round 2}'; merge", "seen=1 --where round=2", "two"},
	} {
		got := u.run(functions + step.script + "; ls -A m/app; cat m/app/*; $S find db /app --where owner=ada --where " + step.where)
		want := "rsync sed vim " + strings.Repeat(step.content+" ", 3) + "/app/rsync /app/sed /app/vim"
		if strings.Join(strings.Fields(got), " ") != want {
			u.Errorf("%s: got %q, want %q", step.script, got, want)
		}
	}
}
