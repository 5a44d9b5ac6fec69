package watch

import (
	"os"
	"strings"

	"github.com/stardustdb/stardust/internal/base/system"
)

// mounts are the file systems that are mounted beneath a directory. Only Linux tells.
type mounts struct {
	prefix string          // the directory, without links and with a slash at its end
	known  map[string]bool // the mounts seen so far, by number, device and mount point
}

func newMounts(dir string) *mounts {
	if resolved, err := system.Resolve(dir); err == nil {
		dir = resolved
	}
	m := &mounts{prefix: strings.TrimSuffix(dir, "/") + "/"}
	m.added()
	return m
}

// added returns the paths at which something was mounted since the last call.
func (m *mounts) added() (paths []string) {
	table, err := os.ReadFile("/proc/self/mountinfo") // see proc_pid_mountinfo(5)
	if err != nil {
		return nil
	}
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	now := make(map[string]bool)
	for line := range strings.Lines(string(table)) {
		fields := strings.SplitN(line, " ", 6) // number, parent, device, root, place, and more
		if len(fields) < 6 {
			continue
		}
		path, beneath := strings.CutPrefix(unescape.Replace(fields[4]), m.prefix)
		if !beneath || path == "" {
			continue
		}
		key := strings.Join(fields[:5], " ")
		if now[key] = true; !m.known[key] {
			paths = append(paths, path)
		}
	}
	m.known = now
	return paths
}
