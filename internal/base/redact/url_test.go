package redact_test

import (
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/base/redact"
)

func TestCredentialsAreHiddenAndTheRestStays(t *testing.T) {
	for text, want := range map[string]string{
		"s3://key:planted@bucket/a":                             "s3://key:xxxxx@bucket/a",
		"s3://key:plan/ted@bucket/a":                            "s3://key:xxxxx@bucket/a",
		"s3://key:12/plan#t?ed@bucket":                          "s3://key:xxxxx@bucket",
		"https://planted@host":                                  "https://xxxxx@host",
		"az://c/p?account=a&sig=planted":                        "az://c/p?account=a&sig=xxxxx",
		"gs://b?endpoint=http://u:planted@h:1&anonymous":        "gs://b?endpoint=http://u:xxxxx@h:1&anonymous",
		"gs://b?endpoint=u:planted@h:1":                         "gs://b?endpoint=u:xxxxx@h:1",
		"gs://b?endpoint=http%3A%2F%2Fh%3Fk%3Dplanted":          "gs://b?endpoint=http://h?k=xxxxx",
		`Put "http://h/a b?sig=plan ted\n": EOF`:                `Put "http://h/a b?sig=xxxxx": EOF`,
		"in az://c?sig=planted: EOF, (s3://k:planted@b)":        "in az://c?sig=xxxxx: EOF, (s3://k:xxxxx@b)",
		"s3://b/a@b?endpoint=http%3A%2F%2Fh:1&region=eu-west-1": "",
		"http://[::1]:80/a@b and file:///a:b@c?create":          "",
		"is it?a=b": "",
	} {
		if want == "" {
			want = text
		}
		if got := redact.Text(text); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func FuzzURL(f *testing.F) {
	f.Add("s3://b?endpoint=http://u:p@h?a=b", "a/b")
	f.Fuzz(func(t *testing.T, text, password string) {
		redact.Text(text)
		const planted = "PLANTED"
		if strings.Contains(password, "@") {
			t.Skip("it would end the password")
		}
		raw := "s3://key:" + password + planted + "@bucket"
		if _, err := redact.ParseURL(raw); strings.Contains(redact.URL(raw), planted) || err != nil && strings.Contains(err.Error(), planted) {
			t.Errorf("%s: %s, %v", raw, redact.URL(raw), err)
		}
	})
}
