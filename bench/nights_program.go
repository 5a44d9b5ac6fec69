package main

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"filippo.io/age"
)

// nightly is a program's commands for backups to a bucket. Each encrypts, and has its defaults.
type nightly struct {
	name                 string
	init, upload, expire func(*nightlyMachine) [][]string
	// restore also returns where the files then are.
	restore func(*nightlyMachine) (commands [][]string, dir string)
}

var (
	ourNightly = nightly{
		name: "stardust",
		init: func(p *nightlyMachine) [][]string { return [][]string{p.ours("create", "db", "--encrypt")} },
		upload: func(p *nightlyMachine) [][]string {
			return [][]string{
				p.ours("import", "db", p.source, "--delete"),
				p.ours("forget", "db", "--keep-last", strconv.Itoa(nightsKept)),
				p.ours("push", "db", p.ourURL()),
			}
		},
		expire: func(p *nightlyMachine) [][]string { return [][]string{p.ours("gc", p.ourURL())} },
		restore: func(p *nightlyMachine) ([][]string, string) {
			return [][]string{p.ours("clone", p.ourURL(), "db"), p.ours("export", "db", "restored")}, filepath.Join(p.home, "restored")
		},
	}
	resticNightly = nightly{
		name:   "restic",
		init:   func(p *nightlyMachine) [][]string { return p.restic("init") },
		upload: func(p *nightlyMachine) [][]string { return p.restic("backup", p.source) },
		expire: func(p *nightlyMachine) [][]string {
			return p.restic("forget", "--keep-last", strconv.Itoa(nightsKept), "--prune")
		},
		restore: func(p *nightlyMachine) ([][]string, string) {
			return p.restic("restore", "latest", "--target", "restored"), filepath.Join(p.home, "restored", p.source)
		},
	}
)

// nightlyMachine is a machine on which those commands run.
type nightlyMachine struct {
	b                *bench
	program          string
	home             string // also the working directory
	source, endpoint string
	identity         string // our key's file; unlike a passphrase, it costs no time
}

// newNightlyMachine returns a machine on which a program is ready for its first night.
func (b *bench) newNightlyMachine(n nightly, endpoint, source string) (p *nightlyMachine, err error) {
	p = &nightlyMachine{b: b, program: n.name, source: source, endpoint: endpoint, identity: filepath.Join(b.dir, "identity")}
	if p.home, err = os.MkdirTemp(b.dir, "home-"); err != nil {
		return nil, err
	}
	if n.name == "stardust" {
		if p.program, err = b.ourProgram(); err != nil {
			return nil, err
		}
	}
	key, err := age.GenerateX25519Identity()
	if err == nil {
		err = os.WriteFile(p.identity, []byte(key.String()+"\n"), 0o600)
	}
	if err != nil {
		return nil, err
	}
	return p, p.run(n.init(p))
}

func (p *nightlyMachine) ours(args ...string) []string {
	return append([]string{"--identity", p.identity}, args...)
}

func (p *nightlyMachine) ourURL() string {
	return "s3://" + benchBucket + "/backups?endpoint=" + p.endpoint
}

func (p *nightlyMachine) restic(args ...string) [][]string {
	return [][]string{append([]string{"-q", "-r", "s3:" + strings.Join([]string{p.endpoint, benchBucket, "backups"}, "/")}, args...)}
}

// run runs commands in turn. Of the user's environment they get nothing, so no setting changes the counts.
func (p *nightlyMachine) run(commands [][]string) error {
	for _, args := range commands {
		cmd := p.b.command(p.program, args...)
		cmd.Dir, cmd.Env = p.home, []string{
			"HOME=" + p.home, "TMPDIR=" + p.b.dir, "RESTIC_PASSWORD=" + passphrase, "AWS_EC2_METADATA_DISABLED=true",
			"AWS_ACCESS_KEY_ID=" + benchAccess, "AWS_SECRET_ACCESS_KEY=" + benchSecret, "AWS_REGION=" + benchRegion,
		}
		if _, err := timedCommand(cmd); err != nil {
			return err
		}
	}
	return nil
}
