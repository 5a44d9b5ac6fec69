package main

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// peer is a program that stores files. Stardust's own takes part as one, so that both
// sides pay for their start and for deriving a key from a passphrase.
type peer struct {
	name      string
	encrypted bool
	init      func(repository string) []string
	add       func(repository, source string) []string
	env       []string
}

// Both compress, as Stardust does. restic always encrypts.
var (
	borg = peer{
		name: "borg",
		init: func(r string) []string { return []string{"init", "--encryption=none", r} },
		add: func(r, source string) []string {
			return []string{"create", borgCompression, r + "::a", source}
		},
		env: []string{"BORG_UNKNOWN_UNENCRYPTED_REPO_ACCESS_IS_OK=yes"},
	}
	restic = peer{
		name: "restic", encrypted: true,
		init: func(r string) []string { return []string{"-q", "-r", r, "init"} },
		add:  func(r, source string) []string { return []string{"-q", "-r", r, "backup", source} },
		env:  []string{"RESTIC_PASSWORD=" + passphrase},
	}
)

const (
	passphrase      = "the passphrase of the benchmarks"
	borgCompression = "--compression=auto,zstd,1"
)

// stardustPeer returns Stardust's import as a peer that encrypts if p does.
func (p peer) stardustPeer() peer {
	ours := peer{
		name: "stardust", encrypted: p.encrypted,
		init: func(r string) []string { return []string{"create", r} },
		add:  func(r, source string) []string { return []string{"import", r, source} },
	}
	if p.encrypted {
		ours.init = func(r string) []string { return []string{"create", r, "--encrypt"} }
		ours.env = []string{"STARDUST_PASSPHRASE=" + passphrase}
	}
	return ours
}

// terms says for a row what both sides do.
func (p peer) terms() string {
	if p.encrypted {
		return "both encrypted"
	}
	return "neither encrypted"
}

// preferOwnPeers makes the programs of tools/install-bench-peers.sh come before those of the system.
func preferOwnPeers() error {
	peers, err := filepath.Abs(filepath.Join("bin", "peers"))
	if err != nil {
		return err
	}
	return os.Setenv("PATH", peers+string(os.PathListSeparator)+os.Getenv("PATH"))
}

// installed reports whether a peer can take part, and says so in the table when not.
func (b *bench) installed(p peer) bool {
	_, err := exec.LookPath(p.name)
	if err != nil {
		b.lacks(p.name)
		return false
	}
	if !slices.Contains(b.peers, p.name) {
		b.peers = append(b.peers, p.name)
	}
	return true
}

// ourProgram builds the command line, once a run, and returns its path.
func (b *bench) ourProgram() (string, error) {
	path := filepath.Join(b.top, "stardust")
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	_, err := timedCommand(b.command("go", "build", "-o", path, "./cmd/stardust"))
	return path, err
}

// repository is where a peer stores.
type repository struct {
	b                   *bench
	peer                peer
	dir                 string // where it lies; empty means the directory of the case
	url                 string // of a bucket that has it instead; may be empty
	program, path, home string
}

// create makes an empty repository.
func (r *repository) create() (err error) {
	if r.program = r.peer.name; r.program == "stardust" {
		if r.program, err = r.b.ourProgram(); err != nil {
			return err
		}
	}
	if r.home, err = os.MkdirTemp(cmp.Or(r.dir, r.b.dir), r.peer.name+"-"); err != nil {
		return err
	}
	r.path = cmp.Or(r.url, filepath.Join(r.home, "repository"))
	return r.run(r.peer.init(r.path))
}

func (r *repository) command(args []string) *exec.Cmd {
	cmd := r.b.command(r.program, args...)
	cmd.Env = append(append(os.Environ(), "HOME="+r.home, "XDG_CACHE_HOME="+r.home, "XDG_CONFIG_HOME="+r.home), r.peer.env...)
	return cmd
}

func (r *repository) run(args []string) error {
	_, err := timedCommand(r.command(args))
	return err
}

// store puts a directory into a new repository.
func (b *bench) store(p peer, source string) (*repository, error) {
	r := &repository{b: b, peer: p}
	if err := r.create(); err != nil {
		return nil, err
	}
	return r, r.run(p.add(r.path, source))
}
