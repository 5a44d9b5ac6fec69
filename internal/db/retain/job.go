package retain

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// jobKind says what the runs of a job have in common.
type jobKind byte

// Keys are made of these values, and are stored.
const (
	imports    jobKind = 'i'
	namedRuns  jobKind = 'n'
	putsOfHost jobKind = 'p'
	putsOfAll  jobKind = 'q' // from whichever host
)

// job tells series apart. A named one has only its name, and only imports have a source and a file system.
type job struct {
	kind             jobKind
	name, path, host string
	source           Key
	fileSystem       string
}

func (j job) compare(other job) int {
	return cmp.Or(cmp.Compare(j.name, other.name), cmp.Compare(j.path, other.path), cmp.Compare(j.host, other.host), cmp.Compare(j.kind, other.kind),
		cmp.Compare(j.source, other.source), cmp.Compare(j.fileSystem, other.fileSystem))
}

func (j job) puts() bool { return j.kind == putsOfHost || j.kind == putsOfAll }

// ofAllHosts returns the job of all puts to the same path.
func (j job) ofAllHosts() job { return job{kind: putsOfAll, path: j.path} }

// withoutOrigin returns the job with only what all imports from the same host into the same path have in common.
func (j job) withoutOrigin() job {
	j.source, j.fileSystem = "", ""
	return j
}

// unrecorded returns the jobs that the same imports would have had without a recorded file system, and without a known source too.
func (j job) unrecorded() []job {
	withSource := j
	withSource.fileSystem = ""
	return slices.Compact([]job{withSource, j.withoutOrigin()})
}

// Key stands for a job or a path where that must not be stored, since it may have been erased.
type Key string

func (j job) key() Key {
	sum := sha256.Sum256(fmt.Appendf(nil, "%c%s\x00%s\x00%s", j.kind, j.name+string(j.source)+j.fileSystem, j.path, j.host))
	return Key(fmt.Sprintf("%.8x", sum))
}

// endKey is what Run.Ended has once a run has left the job. A run has only one origin for each destination, so that plays no part.
func (j job) endKey() Key { return j.withoutOrigin().key() }

// id is what the owner calls the job: NAME, HOST:PATH or PATH. The jobs of several sources may share one.
func (j job) id() string {
	if j.host != "" {
		return j.host + ":" + j.path
	}
	return cmp.Or(j.name, j.path)
}

// answersTo reports whether an id means this job, whatever its source. A path alone means the jobs of all hosts.
func (j job) answersTo(id string) bool {
	if strings.HasPrefix(id, "/") || strings.Contains(id, ":/") {
		return id == j.id() || id == j.id()+"/" || j.path != "" && (id == j.path || id == j.path+"/")
	}
	return id != "" && id == j.name
}

// jobAt returns the job that one of a run's paths belongs to.
func (r *Run) jobAt(path string) job {
	origin := r.Origins[PathKey(path)]
	switch name := cmp.Or(r.Series, origin.AdoptedBy); {
	case name != "":
		return job{kind: namedRuns, name: name}
	case slices.Contains(r.Destinations, path):
		return job{kind: imports, path: path, host: r.Host, source: origin.Source, fileSystem: origin.FileSystem}
	}
	return job{kind: putsOfHost, path: path, host: r.Host}
}

// jobs returns those that a run belongs to, unless they have ended.
func (r *Run) jobs() (jobs []job) {
	if r.Series != "" {
		jobs = []job{{kind: namedRuns, name: r.Series}}
	}
	for _, path := range r.paths() {
		if j := r.jobAt(path); !slices.Contains(jobs, j) {
			jobs = append(jobs, j)
		}
	}
	return slices.DeleteFunc(jobs, func(j job) bool { return r.Ended != nil && slices.Contains(r.Ended, j.endKey()) })
}

// LeaveSeriesAt takes the run out of each series in which all of its paths are gone.
func (r *Run) LeaveSeriesAt(isGone func(path string) bool) {
	stays := make(map[job]bool)
	for _, path := range r.paths() {
		j := r.jobAt(path)
		stays[j] = stays[j] || !isGone(path)
	}
	for j := range stays {
		if !stays[j] {
			r.Ended = append(slices.Clip(r.Ended), j.endKey())
		}
	}
}

// Follows reports whether a run is in one series with an earlier one that went to a path, as it does itself.
func (r *Run) Follows(earlier *Run, path string) bool {
	j := earlier.jobAt(path)
	if !slices.Contains(earlier.paths(), path) || !slices.Contains(earlier.jobs(), j) {
		return false
	}
	if j.kind != namedRuns {
		j.host = cmp.Or(j.host, r.Host) // a run without a host belongs to every host's series
	}
	return slices.Contains(r.jobs(), j)
}

// Overlaps reports whether a run imports to a path, to a directory above it, or to one beneath it.
func (r *Run) Overlaps(path string) bool {
	return slices.ContainsFunc(r.Destinations, func(top string) bool { return isAtOrBeneath(path, top) || isAtOrBeneath(top, path) })
}

// paths returns all that a run imports or puts to.
func (r *Run) paths() []string { return slices.Concat(r.Destinations, r.Files) }

// maxName bounds the name of a series, in bytes.
const maxName = 255

// CheckName refuses a name that no series may have.
func CheckName(name string) error {
	switch {
	case strings.TrimSpace(name) == "":
		return errors.New("the name of a series cannot be empty")
	case len(name) > maxName:
		return fmt.Errorf("the name of a series has at most %d bytes", maxName)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		return errors.New("the name of a series must be UTF-8 without control characters")
	case strings.HasPrefix(name, "/") || strings.Contains(name, ":/"):
		return errors.New("the name of a series cannot look like /PATH or HOST:/PATH, which stand for series without a name")
	}
	return nil
}
