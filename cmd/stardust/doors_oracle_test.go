package main

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

// model is what the test knows of a world. It shares no code with package retain.
type model struct {
	*world
	random *rand.Rand

	states   []*state                   // the readable ones, in the order of their commits
	contents int                        // counts them: each is written once
	everIn   map[string]map[string]bool // by account, the contents that its root has had
	looks    map[string]look            // by path, as the doors last showed it
	puts     map[string]int             // by path, the forgotten ones too

	policy  rules
	tagged  int64
	pushed  int64
	pinned  int64
	unpin   func()
	links   []link
	imports int // counts their destinations
}

// state is one revision.
type state struct {
	revision int64
	time     time.Time
	files    contents
	endsRun  bool
	series   string // empty if its run is in none
	putPath  string // of a series of puts
	sameTree bool   // as the commit before
}

// rules are those of a policy.
type rules struct {
	last, daily int
	within      time.Duration
}

func (r rules) flags() []string {
	flags := []string{"--keep-last", fmt.Sprint(r.last), "--keep-daily", fmt.Sprint(r.daily)}
	if r.within > 0 {
		flags = append(flags, "--keep-within", fmt.Sprint(r.within.Hours(), "h"))
	}
	return flags
}

// link is a share link to a file at one revision.
type link struct {
	address, content string
	revision         int64
}

// look is how the doors show a file.
type look struct {
	content    string
	validators []string
}

func newModel(w *world, random *rand.Rand) *model {
	m := &model{world: w, random: random, everIn: make(map[string]map[string]bool), looks: make(map[string]look), puts: make(map[string]int), unpin: func() {}}
	for _, a := range w.accounts {
		m.everIn[a.name] = make(map[string]bool)
	}
	w.Cleanup(func() { m.unpin() })
	m.succeeds("mkdir", w.file, "-p", "/inbox/d", "/team/ann/d", "/private/d")
	m.record(job{oneRun: true})
	return m
}

func (m *model) present() contents { return m.states[len(m.states)-1].files }

func within(path, root string) bool { return path == root || strings.HasPrefix(path, root+"/") }

// job says what the commits of a step were.
type job struct {
	oneRun, unfinished bool
	series, putPath    string
}

// record learns the states of the commits that a step has made.
func (m *model) record(j job) {
	known := int64(0)
	if len(m.states) > 0 {
		known = m.states[len(m.states)-1].revision
	}
	var lastOfRun *state
	for t, err := range m.db.Tree().Commits(known + 1) {
		m.must(err)
		s := &state{revision: t.ID, time: t.Time, files: m.read(t.ID), sameTree: true}
		for _, fact := range t.Facts {
			s.sameTree = s.sameTree && fact.Entity == 0 && fact.Attribute != "stardust/purge"
		}
		// The API makes runs of its own, for copies.
		if run := t.Run(); j.oneRun && (run != nil || !s.sameTree) {
			lastOfRun = s
		} else {
			s.endsRun = run == nil && !s.sameTree || run != nil && run.Finished
		}
		m.states = append(m.states, s)
		for _, a := range m.accounts {
			for path, content := range s.files {
				m.everIn[a.name][content] = m.everIn[a.name][content] || within(path, a.root)
			}
		}
	}
	if lastOfRun != nil && !j.unfinished {
		lastOfRun.endsRun, lastOfRun.series, lastOfRun.putPath = true, j.series, j.putPath
	}
}

// byTime returns the states for which a function is true, in the order of their times.
func (m *model) byTime(wanted func(*state) bool) []*state {
	list := slices.DeleteFunc(slices.Clone(m.states), func(s *state) bool { return !wanted(s) })
	slices.SortStableFunc(list, func(a, b *state) int { return a.time.Compare(b.time) })
	return list
}

// mustStay returns the revisions that the rules promise to keep, each with a reason.
func (m *model) mustStay(r rules, window time.Duration) map[int64]string {
	stay := m.needed()
	count := func(of string, runs []*state) {
		days := make(map[string]bool)
		for i, run := range slices.Backward(runs) {
			day := run.time.Local().Format(time.DateOnly)
			if len(runs)-i <= r.last || !days[day] && len(days) < r.daily {
				stay[run.revision] = "a counted run of " + of
			}
			days[day] = true
		}
	}
	countInBothOrders := func(of string, isRun func(*state) bool) {
		count(of, m.byTime(isRun))
		count(of, slices.DeleteFunc(slices.Clone(m.states), func(s *state) bool { return !isRun(s) }))
	}
	countInBothOrders("all", func(s *state) bool { return s.endsRun })
	for _, one := range m.states {
		if one.series != "" && (one.putPath == "" || m.puts[one.putPath] > 1) {
			countInBothOrders(one.series, func(s *state) bool { return s.series == one.series })
		}
	}
	all := m.byTime(func(*state) bool { return true })
	for i, s := range all {
		if window > 0 && (i == len(all)-1 || m.now().Sub(all[i+1].time) < window) {
			stay[s.revision] = "current within the window"
		}
	}
	return stay
}

// needed returns the revisions that stay whatever the rules say.
func (m *model) needed() map[int64]string {
	stay := map[int64]string{m.tagged: "tagged", m.pushed: "shared with a replica", m.pinned: "being read"}
	for _, l := range m.links {
		if got := m.send(m.request(http.MethodGet, l.address, "")); got.ok() {
			stay[l.revision] = "linked"
		}
	}
	stay[m.latest()] = "the latest"
	return stay
}

// checkPast checks that every state reads as it did, or else is forgotten and not one that must stay.
// A nil map says that all must. It reports whether any is forgotten.
func (m *model) checkPast(stay map[int64]string) (forgot bool) {
	m.Helper()
	m.states = slices.DeleteFunc(m.states, func(s *state) bool {
		got := m.read(s.revision)
		why, must := stay[s.revision]
		switch {
		case got == nil && (must || stay == nil):
			m.failf("revision %d is forgotten, but is %s", s.revision, cmp.Or(why, "nobody's to erase"))
		case got != nil && !maps.Equal(got, s.files):
			m.failf("revision %d shows %v, but showed %v", s.revision, got, s.files)
		}
		forgot = forgot || got == nil
		return got == nil
	})
	return forgot
}

// checkChanges checks that a step has changed nothing outside of some paths.
func (m *model) checkChanges(before contents, paths ...string) {
	m.Helper()
	outside := func(all contents) contents {
		all = maps.Clone(all)
		maps.DeleteFunc(all, func(path, _ string) bool {
			return slices.ContainsFunc(paths, func(top string) bool { return within(path, top) })
		})
		return all
	}
	if !maps.Equal(outside(before), outside(m.present())) {
		m.failf("outside of %q, %v became %v", paths, before, m.present())
	}
}

// checkDoors checks that all doors show the same content of each changed file, and that it looks changed.
func (m *model) checkDoors() {
	owner := m.accounts[0]
	for _, path := range slices.Sorted(maps.Keys(m.present())) {
		content, old := m.present()[path], m.looks[path]
		if old.content == content {
			continue
		}
		api, dav, s3 := m.web(owner, http.MethodGet, "/v1/files"+path, ""), m.web(owner, http.MethodGet, "/dav"+path, ""), m.s3(owner, http.MethodGet, path, "")
		if api.body != content || dav.body != content || s3.body != content {
			m.failf("%s is %q, but the API has %q, WebDAV %q and S3 %q", path, content, api.body, dav.body, s3.body)
		}
		now := look{content, []string{api.header.Get("ETag"), dav.header.Get("ETag"), s3.header.Get("ETag"), s3.header.Get("X-Amz-Meta-Saved")}}
		for i, validator := range old.validators {
			if validator != "" && validator == now.validators[i] {
				m.failf("%s has changed, but still has %q of %q", path, validator, now.validators)
			}
		}
		m.looks[path] = now
	}
}

// objectVersion is a line of ListObjectVersions.
type objectVersion struct {
	Key string
	ID  string `xml:"VersionId"`
}

// versions returns what an account sees of its root over S3, with keys that are paths of the tree.
func (m *model) versions(a account) (versions, markers []objectVersion) {
	root := cmp.Or(a.root, "/private")
	bucket, prefix, nested := strings.Cut(root[1:], "/")
	if nested {
		prefix += "/"
	}
	var listing struct{ Version, DeleteMarker []objectVersion }
	if got := m.s3(a, http.MethodGet, "/"+bucket+"?prefix="+strings.ReplaceAll(prefix, "/", "%2F")+"&versions=", ""); got.ok() {
		m.must(xml.Unmarshal([]byte(got.body), &listing))
	}
	for _, list := range [][]objectVersion{listing.Version, listing.DeleteMarker} {
		for i := range list {
			list[i].Key = "/" + bucket + "/" + list[i].Key
		}
	}
	return listing.Version, listing.DeleteMarker
}

var (
	anyContent = regexp.MustCompile(`<content \d+>`)
	anyDigest  = regexp.MustCompile(`[0-9a-f]{64}`)
)

// checkConfined has an account read all that it can of the past, and checks that its root has had it.
func (m *model) checkConfined(a account) {
	check := func(how string, got answer) {
		for _, content := range anyContent.FindAllString(got.body, -1) {
			if !m.everIn[a.name][content] {
				m.failf("%s reads %s by %s, which was never in %s", a.name, content, how, a.root)
			}
		}
	}
	versions, _ := m.versions(a)
	for _, v := range versions {
		check("the version "+v.ID+" of "+v.Key, m.s3(a, http.MethodGet, v.Key+"?versionId="+v.ID, ""))
	}
	revision := m.states[m.random.IntN(len(m.states))].revision
	check(fmt.Sprint("an archive at ", revision), m.web(a, http.MethodGet, fmt.Sprint("/v1/files/?format=tar&at=", revision), ""))
	m.checkListedPast(a)
}

// checkListedPast checks that the versions and deletions that the API lists to an account were in its root.
func (m *model) checkListedPast(a account) {
	known := make(map[string]bool)
	for content, had := range m.everIn[a.name] {
		known[fmt.Sprintf("%x", sha256.Sum256([]byte(content)))] = had
	}
	for _, path := range []string{"/a", "/b", "/d/a", "/d/b"} {
		for _, digest := range anyDigest.FindAllString(m.web(a, http.MethodGet, "/v1/history"+path, "").body, -1) {
			if had, isContent := known[digest]; isContent && !had {
				m.failf("%s is told of a version of %s that was never in %s", a.name, path, a.root)
			}
		}
	}
	var list struct {
		Deleted []struct {
			From string
			At   int64
		}
	}
	if got := m.web(a, http.MethodGet, "/v1/deleted/", ""); got.ok() {
		m.must(json.Unmarshal([]byte(got.body), &list))
	}
	for _, d := range list.Deleted {
		if got := m.web(a, http.MethodGet, fmt.Sprint("/v1/files", d.From, "?at=", d.At), ""); !got.ok() {
			m.failf("%s is told of the deletion %+v, but cannot read it: %s", a.name, d, got.body)
		}
	}
}

// checkErased compacts the file, and checks that it has no content that no state shows, and none of some names.
func (m *model) checkErased(names ...string) {
	m.Helper()
	m.succeeds("compact", m.file)
	data, err := os.ReadFile(m.file)
	m.must(err)
	shown := make(map[string]bool)
	for _, s := range m.states {
		for _, content := range s.files {
			shown[content] = true
		}
	}
	for _, content := range anyContent.FindAll(data, -1) {
		if !shown[string(content)] {
			m.failf("the file still has %s, which no revision shows", content)
		}
	}
	for _, name := range names {
		if bytes.Contains(data, []byte(name)) {
			m.failf("the file still has the name %s", name)
		}
	}
}

// end lets every need end, and checks that what no rule keeps is then freed.
func (m *model) end() {
	m.addTrace("the end")
	m.unpin()
	m.must(m.people.Revoke())
	m.pass(3 * 24 * time.Hour)
	if m.tagged != 0 {
		m.succeeds("tag", m.file, "--delete", "kept")
	}
	m.record(job{})
	m.tagged, m.pushed, m.pinned, m.links = 0, 0, 0, nil
	m.pass(time.Minute)
	stay := m.mustStay(rules{last: 1}, 0)
	for _, s := range m.states { // a put counts also if the one before it is forgotten
		if newest := m.byTime(func(other *state) bool { return other.series == s.series }); s.putPath != "" && s == newest[len(newest)-1] {
			s.endsRun = false
		}
	}
	m.succeeds("forget", m.file, "--keep-last", "1", "--detach", "--unnamed")
	m.checkPast(stay)
	for i, s := range m.states {
		_, kept := stay[s.revision]
		mayBePut := s.putPath != "" && !s.endsRun
		unchanged := i > 0 && maps.Equal(s.files, m.states[i-1].files)
		madeAKeptTree := slices.ContainsFunc(m.states[i+1:], func(later *state) bool {
			_, kept := stay[later.revision]
			return kept && maps.Equal(later.files, s.files) && maps.Equal(m.states[i+1].files, s.files)
		})
		if !kept && !mayBePut && !unchanged && !madeAKeptTree {
			m.failf("revision %d stays, but no rule keeps it", s.revision)
		}
	}
	m.checkErased()
	m.succeeds("check", m.file)
}
