package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// soakCases run only when they are named.
func soakCases() []benchCase {
	return []benchCase{{"soak-sqlite", soakSQLite}, {"soak-restic", soakRestic}, {"soak-policy", soakPolicy}}
}

// soakSQLite updates random rows of a table of 8 MB on the mount, each in its own transaction.
func soakSQLite(b *bench) error {
	if !b.installed(peer{name: "sqlite3"}) {
		return nil
	}
	if err := os.Mkdir(filepath.Join(b.dir, "mnt"), 0o700); err != nil {
		return err
	}
	return b.soak("SQLite on the mount", []string{"mount", "db", "mnt"}, "mounted", func(turn int, _ string) error {
		statements := strings.Repeat("UPDATE t SET v = randomblob(1000) WHERE id = (SELECT abs(random()) % 8000 + 1);", 10)
		if turn == 0 {
			statements = "CREATE TABLE t(id INTEGER PRIMARY KEY, v); INSERT INTO t SELECT value, randomblob(1000) FROM generate_series(1, 8000);"
		}
		_, err := timedCommand(b.command("sqlite3", "-bail", filepath.Join(b.dir, "mnt", "sqlite"), statements))
		return err
	})
}

// soakRestic backs up new content over S3, in packs large enough for multipart uploads, and
// prunes the backup before.
func soakRestic(b *bench) error {
	if !b.installed(peer{name: "restic"}) {
		return nil
	}
	source := filepath.Join(b.dir, "source")
	return b.soak("restic over S3", []string{"serve", "db", "--listen", "127.0.0.1:0"}, "serving", func(turn int, announced string) error {
		commands := [][]string{{"backup", source}, {"forget", "--keep-last", "1", "--prune"}}
		if turn == 0 {
			commands = slices.Insert(commands, 0, []string{"init"})
		}
		err := os.WriteFile(source, noise.Bytes(uint64(turn), 24<<20), 0o600)
		for i := 0; i < len(commands) && err == nil; i++ {
			cmd := b.command("restic", append(commands[i], "-q", "--no-cache")...)
			cmd.Env = append(os.Environ(), "RESTIC_REPOSITORY=s3:"+announced+"backups",
				"RESTIC_PASSWORD="+passphrase, "AWS_ACCESS_KEY_ID=bench", "AWS_SECRET_ACCESS_KEY="+passphrase)
			_, err = timedCommand(cmd)
		}
		return err
	})
}

// soak runs a command that holds the file db, and calls churn again and again with the last word
// of the line that says that it is ready. It measures after each turn.
func (b *bench) soak(what string, args []string, ready string, churn func(turn int, announced string) error) (err error) {
	program, err := b.ourProgram()
	if err != nil {
		return err
	}
	holder := b.command(program, args...)
	holder.Dir, holder.Env = b.dir, append(os.Environ(), "STARDUST_ACCESS_KEY_ID=bench", "STARDUST_SECRET_ACCESS_KEY="+passphrase)
	announced, stop, err := startHolder(holder, ready)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	path := filepath.Join(b.dir, "db")
	if _, err := timedCommand(b.command(program, "forget", path, "--keep-within", "10s", "--save")); err != nil {
		return err
	}
	var disk, kept, memory []float64
	for start := time.Now(); len(disk) < 4 || time.Since(start) < b.soakTime; {
		if err := churn(len(disk), announced); err != nil {
			return err
		}
		d, k, err := usage(path)
		m, unknown := residentOf(holder.Process.Pid)
		if err := errors.Join(err, unknown); err != nil {
			return err
		}
		disk, kept, memory = append(disk, float64(d)), append(kept, float64(k)), append(memory, float64(m))
	}
	n := len(disk)
	b.add(row{
		what: what + ": the file's disk usage, of what is kept, at worst in the second half", bar: 2, atMost: true,
		ratio:   slices.Max(ratios(disk[n/2:], kept[n/2:])),
		details: fmt.Sprintf("%.0f and %.0f MB at the end, after %d turns in %v; --keep-within 10s", disk[n-1]/1e6, kept[n-1]/1e6, n, b.soakTime),
	})
	early, late := median(memory[n/4:n/2]), median(memory[n*3/4:])
	b.add(row{
		what: what + ": memory in the last quarter, of that in the second", ratio: late / early, bar: 1.25, atMost: true,
		details: fmt.Sprintf("%.0f and %.0f MB", late/1e6, early/1e6),
	})
	return nil
}

// usage returns how much of the disk a database takes, and how much its kept content, in bytes.
func usage(path string) (disk, kept int64, err error) {
	db, err := stardust.Open(path, &stardust.Options{ReadOnly: true})
	if err != nil {
		return 0, 0, err
	}
	info, err := db.Info()
	var stat syscall.Stat_t
	err = errors.Join(err, syscall.Stat(path, &stat), db.Close())
	return stat.Blocks * 512, info.StoredBytes, err
}

// residentOf returns a process's resident memory in bytes.
func residentOf(pid int) (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	var size, pages int64
	if err == nil {
		_, err = fmt.Sscan(string(text), &size, &pages)
	}
	return pages * int64(os.Getpagesize()), err
}
