package web

import (
	"fmt"
	"html"
	"net/http"
	"strings"
)

const notice = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Stardust</title>
<link rel="icon" href="%[1]s/static/icon.svg" type="image/svg+xml">
<link rel="stylesheet" href="%[1]s/static/style.css">
<main class="card"><img src="%[1]s/static/icon.svg" alt="" width="48" height="48"><h1>%[2]s</h1><p>%[3]s.</p></main>
</html>
`

// Notice answers with a page that says why a request is refused. The prefix is what precedes
// the paths of [Handler], and the message is a sentence without its capital and period.
func Notice(w http.ResponseWriter, prefix string, status int, message string) {
	w.Header().Set("Content-Security-Policy", contentSecurityPolicy)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	first := min(1, len(message))
	sentence := strings.ToUpper(message[:first]) + message[first:]
	_, _ = fmt.Fprintf(w, notice, html.EscapeString(prefix), http.StatusText(status), html.EscapeString(sentence)) // fails only if the client is gone
}
