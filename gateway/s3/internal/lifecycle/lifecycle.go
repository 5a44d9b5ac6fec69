// Package lifecycle is a bucket's lifecycle configuration: its XML, its checks, and what it expires.
package lifecycle

import (
	"crypto/rand"
	"encoding/xml"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// MaxRules is how many rules a configuration may have.
const MaxRules = 1000

const (
	maxID = 255
	day   = 24 * time.Hour
	// maxDays keeps a rule's times within the range of a Duration.
	maxDays = 100_000
)

// Configuration is the document of PutBucketLifecycleConfiguration.
type Configuration struct {
	XMLName xml.Name
	Rules   []Rule `xml:"Rule"`
	// SetBy stands for the access key that set the rules, if that is known. It is stored, and not sent to clients.
	SetBy string `xml:",attr,omitempty"`
}

// Rule says what happens to the objects that it selects.
type Rule struct {
	ID     string
	Prefix *string // the form that Filter replaces
	Filter *Filter
	Status string

	Expiration                     *Expiration
	NoncurrentVersionExpiration    *NoncurrentExpiration
	AbortIncompleteMultipartUpload *struct{ DaysAfterInitiation int }

	// Other is what a rule has besides, such as transitions.
	Other []element `xml:",any"`
}

type element struct{ XMLName xml.Name }

// Filter selects objects by the beginning of their keys.
type Filter struct {
	Prefix *string
	Other  []element `xml:",any"`
}

// Expiration deletes objects, which leaves delete markers.
type Expiration struct {
	Days                      *int
	Date                      *string
	ExpiredObjectDeleteMarker *bool // markers always go with the last version
}

// NoncurrentExpiration deletes versions that are not the latest.
type NoncurrentExpiration struct {
	NoncurrentDays          int
	NewerNoncurrentVersions int `xml:",omitempty"`
}

// Check refuses a configuration that S3 would, or that cannot be followed, and gives rules
// without an ID one.
func (c *Configuration) Check() error {
	if len(c.Rules) == 0 {
		return s3err.MalformedXML.New()
	}
	seen := make(map[string]bool)
	for i := range c.Rules {
		r := &c.Rules[i]
		if r.ID == "" {
			r.ID = rand.Text()
		}
		if len(r.ID) > maxID || seen[r.ID] {
			return s3err.LifecycleInvalid.New("A rule's ID must be unique, and at most 255 characters long.")
		}
		seen[r.ID] = true
		if err := r.check(); err != nil {
			return err
		}
	}
	return nil
}

func (r *Rule) check() error {
	days := func(n int) bool { return 0 < n && n <= maxDays }
	e, old, uploads := r.Expiration, r.NoncurrentVersionExpiration, r.AbortIncompleteMultipartUpload
	switch {
	case r.Status != "Enabled" && r.Status != "Disabled", r.Prefix != nil && r.Filter != nil,
		e != nil && (e.Days != nil && e.Date != nil || *e == Expiration{}):
		return s3err.MalformedXML.New()
	case len(r.Other) > 0:
		return s3err.LifecycleUnsupported.New(r.Other[0].XMLName.Local)
	case r.Filter != nil && len(r.Filter.Other) > 0: // ignoring an unknown filter would expire too much
		return s3err.LifecycleUnsupported.New(r.Filter.Other[0].XMLName.Local)
	case e == nil && old == nil && uploads == nil:
		return s3err.LifecycleInvalid.New("A rule needs at least one action.")
	case e != nil && e.Days != nil && !days(*e.Days), old != nil && (!days(old.NoncurrentDays) || old.NewerNoncurrentVersions < 0),
		uploads != nil && !days(uploads.DaysAfterInitiation):
		return s3err.LifecycleInvalid.New("A number of days must be a positive integer.")
	case e != nil && e.Date != nil:
		if date, err := time.Parse(time.RFC3339, *e.Date); err != nil || !date.Equal(date.Truncate(day)) {
			return s3err.LifecycleInvalid.New("'Date' must be at midnight GMT.")
		}
	}
	return nil
}

// selects reports whether a rule is in force for a key.
func (r *Rule) selects(key objectstore.Path) bool {
	prefix := r.Prefix
	if r.Filter != nil {
		prefix = r.Filter.Prefix
	}
	return r.Status == "Enabled" && (prefix == nil || strings.HasPrefix(string(key), *prefix))
}

// haveDaysPassed reports whether some days have passed, which S3 rounds up to the next midnight in UTC.
func haveDaysPassed(since time.Time, days int, now time.Time) bool {
	return !since.IsZero() && !now.Before(since.Add(time.Duration(days)*day+day-1).Truncate(day))
}

// ageStartOf returns the time from which a version's age counts.
func ageStartOf(v *objectstore.ObjectVersion) time.Time {
	if v.Arrived.IsZero() {
		return v.LastModified
	}
	return v.Arrived
}

// Expired says what is due of one key, given its versions, the latest first: whether the object
// is to be deleted, and which earlier versions are to go.
func (c *Configuration) Expired(versions []objectstore.ObjectVersion, now time.Time) (object bool, ids []string) {
	going := make([]bool, len(versions))
	for i := range c.Rules {
		r, latest := &c.Rules[i], &versions[0]
		if !r.selects(latest.Path) {
			continue
		}
		object = object || !latest.DeleteMarker && r.Expiration.isDue(ageStartOf(latest), now)
		old, newer := r.NoncurrentVersionExpiration, 0
		for j := 1; old != nil && j < len(versions); j++ {
			if !versions[j].DeleteMarker {
				newer++
				going[j] = going[j] || newer > old.NewerNoncurrentVersions && haveDaysPassed(ageStartOf(&versions[j-1]), old.NoncurrentDays, now)
			}
		}
	}
	for j := range versions {
		if going[j] {
			ids = append(ids, versions[j].Version)
		}
	}
	return object, ids
}

func (e *Expiration) isDue(modified, now time.Time) bool {
	if e == nil || e.Date == nil {
		return e != nil && e.Days != nil && haveDaysPassed(modified, *e.Days, now)
	}
	date, err := time.Parse(time.RFC3339, *e.Date)
	return err == nil && !now.Before(date)
}

// Abandoned reports whether a multipart upload is to be aborted.
func (c *Configuration) Abandoned(upload objectstore.MultipartUpload, now time.Time) bool {
	for i := range c.Rules {
		r := &c.Rules[i]
		if abort := r.AbortIncompleteMultipartUpload; abort != nil && r.selects(upload.Path) && haveDaysPassed(upload.Initiated, abort.DaysAfterInitiation, now) {
			return true
		}
	}
	return false
}
