// Package redact takes credentials out of URLs, messages and errors.
package redact

import (
	"errors"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// hidden stands in for a credential, as in [url.URL.Redacted].
const hidden = "xxxxx"

// plainParameters are those of the stores' URLs. Any other may be a credential.
var plainParameters = []string{"account", "anonymous", "create", "path-style", "profile", "region", "sync"}

// URL returns a URL without its password and the values of parameters that may be
// credentials. It need not be valid. One that has none of these is returned as it is.
func URL(text string) string {
	if scheme, rest, ok := strings.Cut(text, "://"); ok {
		if end := userEnd(scheme, rest); end >= 0 {
			user := rest[:strings.IndexByte(rest[:end], ':')+1] // without a password it may be a token
			text = scheme + "://" + user + hidden + rest[end:]
		}
	}
	address, query, ok := strings.Cut(text, "?")
	if !ok {
		return text
	}
	parameters := strings.Split(query, "&")
	for i, parameter := range parameters {
		switch name, value, _ := strings.Cut(parameter, "="); {
		case value == "" || slices.Contains(plainParameters, name):
		case name == "endpoint":
			parameters[i] = name + "=" + endpoint(value)
		default:
			parameters[i] = name + "=" + hidden
		}
	}
	return address + "?" + strings.Join(parameters, "&")
}

// endpoint is URL for a parameter's value, which may be escaped and may lack its scheme.
func endpoint(value string) string {
	plain, err := url.QueryUnescape(value)
	if err != nil {
		plain = value
	}
	if shown := Endpoint(plain); shown != plain {
		return shown
	}
	return value
}

// Endpoint is [URL] for a server's address, which may lack its scheme.
func Endpoint(text string) string {
	if strings.Contains(text, "://") {
		return URL(text)
	}
	return strings.TrimPrefix(URL("http://"+text), "http://")
}

// hostAndPort matches what precedes the path in a URL without a user.
var hostAndPort = regexp.MustCompile(`^(\[.*\]|[^:]*)(:\d+)?$`)

// userEnd returns the index of the @ that ends the user and password in what follows a scheme, or -1.
func userEnd(scheme, rest string) int {
	authority := rest[:strings.IndexAny(rest+"/", "/?#")]
	if end := strings.LastIndexByte(authority, '@'); end >= 0 {
		return end
	}
	// Secret keys have slashes, which people do not escape. A bucket has no port.
	if !strings.Contains(authority, ":") || strings.HasPrefix(scheme, "http") && hostAndPort.MatchString(authority) {
		return -1
	}
	return strings.LastIndexByte(rest, '@')
}

// anyURL matches a URL in a message: in quotes, or up to white space and without the
// punctuation that follows it.
var anyURL = regexp.MustCompile(`"[a-zA-Z][\w+.-]*://(?:[^"\\]|\\.)*"|[a-zA-Z][\w+.-]*://\S*[^\s:;,.)"']`)

// Text applies [URL] to every URL in a message.
func Text(message string) string {
	return anyURL.ReplaceAllStringFunc(message, func(match string) string {
		if match[0] == '"' {
			return `"` + URL(match[1:len(match)-1]) + `"`
		}
		return URL(match)
	})
}

// ParseURL is [url.Parse] with an error that repeats no part of a credential.
func ParseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err == nil {
		return u, nil
	}
	if _, err := url.Parse(URL(text)); err != nil {
		return nil, errors.Unwrap(err)
	}
	return nil, errors.New("credentials do not belong in a URL: pass them in the environment")
}
