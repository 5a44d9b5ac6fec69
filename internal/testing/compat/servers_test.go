package compat

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/peertest"
)

// password is that of the user ada.
const password = "long-enough-password"

// serve runs a command that takes an address as its last argument, and returns its URL.
func (p program) serve(args ...string) string {
	return "http://" + peertest.Start(p.t, func(host, port string) []string {
		return append(append([]string{p.path}, args...), net.JoinHostPort(host, port))
	})
}

func request(t *testing.T, method, url, body string) (status int, answer []byte) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	must(t, err)
	if json.Valid([]byte(body)) {
		r.Header.Set("Content-Type", "application/json")
	}
	response, err := http.DefaultClient.Do(r)
	must(t, err)
	defer response.Body.Close()
	answer, err = io.ReadAll(response.Body)
	must(t, err)
	return response.StatusCode, answer
}

// addServers adds the routes, members and metrics of the servers, over what the session left.
func (f facts) addServers(p program) {
	in := func(name string) string { return filepath.Join(p.dir, name) }
	url := p.serve("mirror", "serve", "--upstream", in("files"), "--dir", in("mirror"), "--anonymous", "--listen")
	f.addAnswers(p.t, "sidecar", url, "GET /mirror/docs/note.txt", "PUT /mirror/new", "GET /healthz", "GET /status", "GET /status.json", "GET /metrics")
	if f["command serve"] {
		url = p.serve("serve", in("db"), "--users", in("accounts"), "--listen")
		url = strings.Replace(url, "//", "//ada:"+password+"@", 1)
		f.addAnswers(p.t, "server", url, "GET /", "GET /healthz", "GET /readyz", "GET /v1/missing", "GET /dav/note.txt",
			`POST /v1/session {"user":"ada","password":"`+password+`"}`, "DELETE /v1/session",
			`POST /v1/shares {"path":"note.txt","at":0,"seconds":60}`, "GET /metrics")
		_, document := request(p.t, http.MethodGet, url+"/v1/openapi.json", "")
		f.addOpenAPI(p.t, document)
	}
	if f["command push"] {
		url = p.serve("push", in("db"), "file:"+in("bucket"), "--follow", "--metrics")
		f.addAnswers(p.t, "push", url, "GET /metrics")
	}
}

var (
	metricLine = regexp.MustCompile(`(?m)^(stardust_\w+)(\{.*\})? `)
	labelName  = regexp.MustCompile(`(\w+)="`)
)

func (f facts) addAnswers(t *testing.T, server, url string, routes ...string) {
	t.Helper()
	for _, route := range routes {
		method, path, _ := strings.Cut(route, " ")
		path, body, _ := strings.Cut(path, " ")
		route = method + " " + path
		status, answer := request(t, method, url+path, body)
		f.add("route", server, route+":", fmt.Sprint(status))
		if json.Valid(answer) {
			f.addJSON(t, server+" "+route+":", answer)
		}
		for _, metric := range metricLine.FindAllStringSubmatch(string(answer), -1) {
			f.add("metric", server, metric[1])
			for _, label := range labelName.FindAllStringSubmatch(metric[2], -1) {
				f.add("metric", server, metric[1], label[1])
			}
		}
	}
}

// schema is what an OpenAPI document says of a value.
type schema struct {
	Ref        string `json:"$ref"`
	Type       any    // a name or a list of them
	Properties map[string]*schema
	Items      *schema
}

type content struct {
	Content map[string]struct{ Schema *schema }
}

// addOpenAPI adds each operation with its parameters and the members of its bodies.
func (f facts) addOpenAPI(t *testing.T, text []byte) {
	t.Helper()
	var document struct {
		Paths map[string]map[string]struct {
			Parameters  []struct{ In, Name string }
			RequestBody content
			Responses   map[string]content
		}
		Components struct{ Schemas map[string]*schema }
	}
	must(t, json.Unmarshal(text, &document))
	open := map[string]bool{} // a schema may contain itself
	var add func(of, path string, s *schema)
	add = func(of, path string, s *schema) {
		switch {
		case s == nil || open[s.Ref]:
		case s.Ref != "":
			open[s.Ref] = true
			add(of, path, document.Components.Schemas[strings.TrimPrefix(s.Ref, "#/components/schemas/")])
			delete(open, s.Ref)
		default:
			if path != "" {
				f.add("member", of, path, fmt.Sprint(s.Type))
			}
			add(of, path+"[]", s.Items)
			for name, property := range s.Properties {
				add(of, path+"."+name, property)
			}
		}
	}
	for path, operations := range document.Paths {
		for method, operation := range operations {
			route := "api " + strings.ToUpper(method) + " " + path
			f.add("route", route)
			for _, parameter := range operation.Parameters {
				f.add("parameter", route+":", parameter.In, parameter.Name)
			}
			for _, body := range operation.RequestBody.Content {
				add(route+" request:", "", body.Schema)
			}
			for status, response := range operation.Responses {
				for _, body := range response.Content {
					add(route+" "+status+":", "", body.Schema)
				}
			}
		}
	}
}
