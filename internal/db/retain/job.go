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
	importsOfHost   jobKind = 'i'
	importsOfSource jobKind = 's' // those of a host's imports that have one source
	namedRuns       jobKind = 'n'
	putsOfHost      jobKind = 'p'
	putsOfAll       jobKind = 'q' // from whichever host
)

// job tells series apart. A named one has neither a path nor a host.
type job struct {
	kind             jobKind
	name, path, host string
	source           string // only for importsOfSource
}

func (j job) compare(other job) int {
	return cmp.Or(cmp.Compare(j.name, other.name), cmp.Compare(j.path, other.path), cmp.Compare(j.host, other.host), cmp.Compare(j.kind, other.kind),
		cmp.Compare(j.source, other.source))
}

func (j job) puts() bool { return j.kind == putsOfHost || j.kind == putsOfAll }

// ofAllHosts returns the job of all puts to the same path.
func (j job) ofAllHosts() job { return job{kind: putsOfAll, path: j.path} }

// Key stands for a job where its path must not be stored, since that may have been erased.
type Key string

func (j job) key() Key {
	sum := sha256.Sum256(fmt.Appendf(nil, "%c%s\x00%s\x00%s", j.kind, cmp.Or(j.name, j.source), j.path, j.host))
	return Key(fmt.Sprintf("%.8x", sum))
}

// id is what the owner calls the job: NAME, HOST:PATH or PATH. The id of a source's job ends with " from SOURCE".
func (j job) id() string {
	if j.kind == importsOfSource {
		return j.ofAllSources().id() + " from " + j.source
	}
	if j.host != "" {
		return j.host + ":" + j.path
	}
	return cmp.Or(j.name, j.path)
}

// answersTo reports whether an id means this job. A path alone means the jobs of all hosts and sources.
func (j job) answersTo(id string) bool {
	if j.kind == importsOfSource {
		return id == j.id() || j.ofAllSources().answersTo(id)
	}
	if strings.HasPrefix(id, "/") || strings.Contains(id, ":/") {
		return id == j.id() || id == j.id()+"/" || j.path != "" && (id == j.path || id == j.path+"/")
	}
	return id != "" && id == j.name
}

// jobs returns those that a run belongs to, unless the owner has ended them.
func (r *Run) jobs() (jobs []job) {
	if r.Series != "" {
		jobs = []job{{kind: namedRuns, name: r.Series}}
	} else {
		for _, path := range r.Destinations {
			jobs = append(jobs, job{kind: importsOfHost, path: path, host: r.Host})
		}
		for _, path := range r.Files {
			jobs = append(jobs, job{kind: putsOfHost, path: path, host: r.Host})
		}
	}
	hasEnded := func(j job) bool { return r.Ended != nil && slices.Contains(r.Ended, j.key()) }
	if r.Series == "" && r.Source != "" && !hasEnded(jobs[0]) {
		jobs = append(jobs, job{kind: importsOfSource, path: r.Destinations[0], host: r.Host, source: r.Source})
	}
	return slices.DeleteFunc(jobs, hasEnded)
}

// Follows reports whether a run is in one series with an earlier one that went to a path, as it does itself.
func (r *Run) Follows(earlier *Run, path string) bool {
	if !slices.Contains(earlier.paths(), path) {
		return false
	}
	own := r.jobs()
	return slices.ContainsFunc(earlier.jobs(), func(j job) bool {
		if j.kind != namedRuns {
			j.host = cmp.Or(j.host, r.Host) // a run without a host belongs to every host's series
		}
		return (j.kind == namedRuns || j.path == path) && slices.Contains(own, j)
	})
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
