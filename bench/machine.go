package main

import (
	"cmp"
	"fmt"
	"runtime"
	"strings"
	"time"

	"github.com/klauspost/cpuid/v2"
)

// conditions says in Markdown how, where and with what the run was made.
func (b *bench) conditions(args []string, took time.Duration) string {
	hashing := "without"
	if cpuid.CPU.AnyOf(cpuid.SHA, cpuid.SHA2) {
		hashing = "with"
	}
	disk := "a file system that df does not name"
	if fields := strings.Fields(b.output("df", "--output=fstype", b.top)); len(fields) == 2 {
		disk = fields[1]
	}
	return fmt.Sprintf("```console\n$ %s\n```\n\n", strings.Join(append([]string{"go run ./bench"}, args...), " ")) +
		fmt.Sprintf("- Machine: %s, %d cores, %s SHA instructions; %s on %s; %s; %s.\n",
			cmp.Or(cpuid.CPU.BrandName, "an unnamed processor"), runtime.NumCPU(), hashing,
			cmp.Or(b.output("uname", "-sr"), runtime.GOOS), runtime.GOARCH, disk, runtime.Version()) +
		fmt.Sprintf("- Peers: %s; %s.\n", b.version("restic", "version"), b.version("borg", "--version")) +
		fmt.Sprintf("- Sizes: payloads of %s, %d objects, clones and backups of %d files; rounds: %d. The run took %v.\n",
			bytesText(b.size), b.objects, b.files, b.rounds, took.Round(time.Second))
}

// version returns a program's name and version.
func (b *bench) version(name, arg string) string {
	if fields := strings.Fields(b.output(name, arg)); len(fields) >= 2 {
		return name + " " + fields[1]
	}
	return "no " + name
}

// output returns what a program prints, or nothing if it fails.
func (b *bench) output(name string, args ...string) string {
	out, err := b.command(name, args...).Output()
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(out))
}
