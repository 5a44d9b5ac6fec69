package main

import (
	"cmp"
	"debug/buildinfo"
	"fmt"
	"os/exec"
	"runtime"
	"strings"

	"github.com/klauspost/cpuid/v2"
)

// machine describes the processor, the system and the disk in a paragraph of Markdown.
func (b *bench) machine() string {
	hashing := "without"
	if cpuid.CPU.AnyOf(cpuid.SHA, cpuid.SHA2) {
		hashing = "with"
	}
	return fmt.Sprintf("The machine: %s, %d cores, %s SHA instructions; %s/%s; %s.\n\n",
		cmp.Or(cpuid.CPU.BrandName, "an unnamed processor"), runtime.NumCPU(), hashing,
		runtime.GOOS, runtime.GOARCH, b.fileSystem(b.top))
}

// method says in Markdown with which command and which programs the run was made.
func (b *bench) method(args []string) string {
	programs := []string{runtime.Version()}
	for _, name := range b.peers {
		programs = append(programs, b.peerVersion(name))
	}
	command := strings.Join(append([]string{"go run ./bench"}, args...), " ")
	return fmt.Sprintf("`%s`, with %s.\n", command, strings.Join(programs, ", "))
}

func (b *bench) peerVersion(name string) string {
	switch name {
	case "kopia":
		return b.kopiaVersion()
	case "restic":
		return b.version(name, "version")
	}
	return b.version(name, "--version")
}

// fileSystem returns the type of the file system that has a directory.
func (b *bench) fileSystem(dir string) string {
	if fields := strings.Fields(b.output("df", "--output=fstype", dir)); len(fields) == 2 {
		return fields[1]
	}
	return "a file system that df does not name"
}

// kopiaVersion asks the program's build, since only kopia's own releases print their version.
func (b *bench) kopiaVersion() string {
	path, err := exec.LookPath("kopia")
	if err != nil {
		return "no kopia"
	}
	build, err := buildinfo.ReadFile(path)
	if err != nil {
		return "kopia"
	}
	return "kopia " + strings.TrimPrefix(build.Main.Version, "v")
}

// version returns a program's name and version.
func (b *bench) version(name, arg string) string {
	if fields := strings.Fields(b.output(name, arg)); len(fields) >= 2 {
		return name + " " + fields[1]
	}
	return name
}

// output returns what a program prints, or nothing if it fails.
func (b *bench) output(name string, args ...string) string {
	out, err := b.command(name, args...).Output()
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(out))
}
