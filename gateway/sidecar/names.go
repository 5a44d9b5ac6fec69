package sidecar

import (
	"crypto/subtle"
	"net/http"
	"strings"

	"github.com/stardustdb/stardust/internal/gateway/hostname"
	"github.com/stardustdb/stardust/slatedb"
)

// Probes and Prometheus read the pages without a key, so states and counts are public. The names of the upstream,
// its objects and its databases are only for clients that may list the bucket. So are errors and notices, which
// quote such names.

// hiddenText replaces an error or a notice for a client without a key.
const hiddenText = "the details need the sidecar's keys"

// maySeeNames reports whether a request for a page has one of the sidecar's key pairs as its user name and password,
// or needs none. A browser cannot sign its requests as an S3 client does.
func (s *Sidecar) maySeeNames(r *http.Request) bool {
	if s.options.Anonymous && hostname.Fixed(hostname.Of(r)) { // any other name may be a stranger's, by DNS rebinding
		return true
	}
	access, secret, _ := r.BasicAuth()
	want := s.options.Credentials[access]
	return want != "" && subtle.ConstantTimeCompare([]byte(secret), []byte(want)) == 1
}

// askingForKeys refuses a request that has the parameter "names" but may not see them. A browser sends a password
// only after such a refusal.
func (s *Sidecar) askingForKeys(serve http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("names") && !s.maySeeNames(r) {
			w.Header().Set("WWW-Authenticate", `Basic realm="Stardust mirror"`)
			writePlainText(w, http.StatusUnauthorized, "give the sidecar's access key as the user name, and its secret key as the password\n")
			return
		}
		serve(w, r)
	}
}

// statusFor returns as much of the status as a request may see.
func (s *Sidecar) statusFor(r *http.Request) Status {
	if s.maySeeNames(r) {
		return s.Status()
	}
	return s.Status().withoutNames()
}

// withoutNames copies only what is known to be public, so that a new field is hidden until it is added here.
func (s Status) withoutNames() Status {
	public := Status{
		NamesHidden: true, State: s.State, Error: hide(s.Error), Notice: hide(s.Notice),
		Gauges: s.Gauges, Counters: s.Counters, LastScan: s.LastScan, Downloads: make([]Download, len(s.Downloads)),
	}
	for i, d := range s.Downloads {
		public.Downloads[i] = Download{Size: d.Size, Done: d.Done, Retries: d.Retries, Error: hide(d.Error)}
	}
	if s.Database != nil {
		public.Database = new(s.Database.withoutNames())
	}
	if s.Databases != nil {
		public.Databases = make([]DatabaseStatus, len(s.Databases))
	}
	for i, d := range s.Databases {
		public.Databases[i] = d.withoutNames()
	}
	return public
}

func (d DatabaseStatus) withoutNames() DatabaseStatus {
	return DatabaseStatus{
		RootKnown: d.RootKnown, ManifestID: d.ManifestID, Checkpoints: d.Checkpoints, Retained: d.Retained, Idle: d.Idle, Error: hide(d.Error),
	}
}

// hide returns what a client without a key sees of an error or a notice. Lack of room is a state, and stays.
func hide(text string) string {
	switch noRoom := slatedb.ErrNoRoom.Error(); {
	case text == "":
		return ""
	case strings.HasPrefix(text, noRoom):
		return noRoom
	}
	return hiddenText
}
