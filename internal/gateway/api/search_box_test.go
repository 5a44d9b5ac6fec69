package api_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

// getJSON decodes the answer of a GET. It returns the body of a refusal, or else an empty text.
func getJSON(t *testing.T, address string, query url.Values, into any) (refusal string) {
	t.Helper()
	resp, body := do(t, http.MethodGet, address+"?"+query.Encode(), "")
	if resp.StatusCode != http.StatusOK {
		return body
	}
	kit.Must(t, json.Unmarshal([]byte(body), into))
	return ""
}

// searchAsThePage returns the paths that the page finds for a text, and then the attributes that no file has. For a
// refusal it returns the body. The count must agree with the search, in either order of the results.
func searchAsThePage(t *testing.T, base, text string) string {
	t.Helper()
	var reading struct {
		Where, Words, Missing []string
		Name, Kind            string
	}
	refusal := getJSON(t, base+"/v1/conditions/", url.Values{"text": {text}, "asWords": {"true"}, "looseAccents": {"true"}}, &reading)
	if refusal != "" {
		return refusal
	}
	query := url.Values{"where": reading.Where, "words": reading.Words, "name": {reading.Name}, "looseAccents": {"true"}}
	if reading.Kind != "" {
		query.Set("kind", reading.Kind)
	}
	var total struct{ Count int }
	var byPath, byName api.Findings
	refusal = getJSON(t, base+"/v1/count/", query, &total) + getJSON(t, base+"/v1/search/", query, &byPath)
	query.Set("orderBy", "$name")
	refusal += getJSON(t, base+"/v1/search/", query, &byName)
	if refusal != "" || total.Count != len(byPath.Found) || total.Count != len(byName.Found) {
		t.Errorf("%s: %d are counted, and %d or %d found %s", text, total.Count, len(byPath.Found), len(byName.Found), refusal)
	}
	var found []string
	for _, one := range byPath.Found {
		found = append(found, one.Path)
	}
	for _, name := range reading.Missing {
		found = append(found, "no "+name)
	}
	return strings.Join(found, " ")
}

func TestThePagesBoxFindsWordsBesideConditions(t *testing.T) {
	db := openDB(t)
	putWithAttributes(t, db, "in/Invoice 24 Allianz.pdf", `owner ada year 2024 labels [keep] due "2019-11-05" total 1250.5`)
	putWithAttributes(t, db, "in/scan", `title "Allianz: INVOICE for Mu\u0308nchen" owner "Ada Lovelace" "due date" soon pages [{text "War and Peace"}]`)
	putWithAttributes(t, db, "invoice", `owner bob year 2020 labels [holiday] formula "x + y = z" due "2099-01-01"`)
	putWithAttributes(t, db, "e=mc2", `owner eve note "Wa\u017f\u017fer for R&D/legal" quote "say \"hi\""`)
	putWithAttributes(t, db, "year=2031", `owner eve`)
	base := serve(t, api.New(db, nil), &grant.Grant{})
	const pdf = "/in/Invoice 24 Allianz.pdf"
	check := func() {
		for text, want := range map[string]string{
			`invoice allianz`: pdf + " /in/scan", `ALLIANZ   voice`: pdf + " /in/scan", `münchen scan`: "/in/scan", `war and peace`: "/in/scan",
			`invoice 2020`: "/invoice", `"invoice 24"`: pdf, `"24 invoice"`: "", `*.PDF keep`: pdf, `invoice 24*.pdf`: pdf,
			`wasser`: "/e=mc2", `d/leg`: "/e=mc2", `'y "hi'`: "/e=mc2",
			`owner`: "", `0644`: "", // neither a name of an attribute, nor file metadata
			`invoice owner=ada and year=2024`: pdf, `invoice and owner = bob`: "/invoice", `invoice owner=ada or owner=bob`: pdf + " /invoice",
			`(owner=ada or owner=bob) labels="keep"`: pdf, `year>2000 and ( owner=Ada Lovelace or owner=bob )`: "/invoice", `year>2019 and <2022 inv`: "/invoice",
			`allianz owner=Ada Lovelace`: "/in/scan", `invoice owner!=Ada Lovelace`: pdf + " /invoice", `allianz due date=soon`: "/in/scan",
			`labels!=keep holiday`: "/invoice", `labels!=keep absent`: "", `due<2 days ago allianz`: pdf, `total > 1000 invoice`: pdf,
			`formula=x + y = z`: "/invoice", `{"year": 2020}`: "/invoice", `owner=bob or`: "/invoice",
			strings.Repeat(`year=1 or `, 500) + `year=2020`: "/invoice", strings.Repeat(`“ `, 2000): "",
			`e=mc2`: "/e=mc2", `year=2031`: "/year=2031", `ownr=ada`: "no ownr", `scan lables!=keep`: "/in/scan no lables",
		} {
			got := searchAsThePage(t, base, text)
			if got != want {
				t.Errorf("%s finds %s; want %s", text, got, want)
			}
		}
	}
	check()
	for text, says := range map[string]string{
		`invoice or owner=bob`: "applies only to conditions", `owner=bob not invoice`: "applies only to conditions", `owner==ada`: "is no comparison",
		`owner=ada not labels=keep`: `no \"not\"`, `due<next week`: "is not a time", `invoice total>1,000`: "could mean", strings.Repeat("a ", 101): "at most 100 words",
	} {
		got := searchAsThePage(t, base, text)
		if !strings.Contains(got, says) {
			t.Errorf("%s: %s; want a refusal with %q", text, got, says)
		}
	}
	expectAnswer(t, base, "conditions/?text=invoice owner=ada and year=2024", http.StatusOK, `"where":["owner=ada","year=2024"],"name":"invoice","attributes"`)
	expectAnswer(t, base, "suggestions/?asWords=true&text=allianz invoice owner=a", http.StatusOK, `"value":"Ada Lovelace"`)

	// Among many nodes, a search scans the tables for its words. It must not take a past value for a present one.
	nodes := make([]stardust.NewNode, 2000)
	for i := range nodes {
		nodes[i].Name = fmt.Sprintf("d%04b", i)
	}
	_, err := db.Tree().Create(nodes...)
	kit.Must(t, err)
	putWithAttributes(t, db, "e=mc2", `title "an invoice of Allianz"`)
	past, err := db.Snapshot()
	kit.Must(t, err)
	putWithAttributes(t, db, "e=mc2", `title physics`)
	check()
	expectAnswer(t, base, fmt.Sprint("count/?words=allianz&at=", past.Revision()), http.StatusOK, `"count":3,`)
}

func TestThePagesBoxIgnoresAccentsAndProgramsDoNot(t *testing.T) {
	db := openDB(t)
	putWithAttributes(t, db, "Café.pdf", `city "Zürich"`)
	putWithAttributes(t, db, "Mu\u0308ller.pdf", `city "Zu\u0308rich" labels ["Αθήνα"]`)
	putWithAttributes(t, db, "scan", `city Oslo text "`+strings.Repeat(`a line\n`, 1000)+`\"Łódź\"" note "naive"`)
	base := serve(t, api.New(db, nil), &grant.Grant{})
	const cafe, muller = "/Café.pdf", "/Mu\u0308ller.pdf"
	check := func() {
		for text, want := range map[string]string{
			`cafe`: cafe, `muller`: muller, `müller`: muller, `mull*.pdf`: muller, `zurich`: cafe + " " + muller, `αθηνα`: muller,
			`lodz`: "/scan", `naïve`: "/scan", `mueller`: "", `city=Zürich`: cafe + " " + muller, "city!='Zu\u0308rich'": "/scan",
		} {
			got := searchAsThePage(t, base, text)
			if got != want {
				t.Errorf("%s finds %s; want %s", text, got, want)
			}
		}
		for query, count := range map[string]int{
			`words=cafe`: 0, `words=café`: 1, `name=cafe`: 0, `where=city=Zürich`: 1, `looseAccents=true&where={"city":{"$icontains":"zurich"}}`: 0,
		} {
			expectAnswer(t, base, "count/?"+query, http.StatusOK, fmt.Sprintf(`"count":%d,`, count))
		}
	}
	check()
	expectAnswer(t, base, "suggestions/?looseAccents=true&text=αθηνα", http.StatusOK, `"value":"Αθήνα"`)

	nodes := make([]stardust.NewNode, 2000) // among which a search scans the tables for its words
	for i := range nodes {
		nodes[i].Name = fmt.Sprint(i)
	}
	_, err := db.Tree().Create(nodes...)
	kit.Must(t, err)
	check()
}

func TestThePagesBoxReadsAValueAsAPersonMeansIt(t *testing.T) {
	db := openDB(t)
	putWithAttributes(t, db, "a", `labels [Keep] owner "Ada Lovelace" amount 5.99 paid true id "INV-2026-0001é" version "1.250"`)
	putWithAttributes(t, db, "b", `labels [keep tax] owner "Émile" amount 1250 paid false id "inv-2026-0002"`)
	putWithAttributes(t, db, "c", `labels [keeper] owner "ЖАННА" amount 1.375`)
	base := serve(t, api.New(db, nil), &grant.Grant{})
	check := func() {
		for text, want := range map[string]string{
			`labels!=keep`: "/c", `labels=KEEP`: "/a /b", `labels=kéep`: "/a /b", `labels="keep"`: "/b", `labels!='Keep'`: "/b /c",
			`owner!=ada lovelace`: "/b /c", `owner=emile`: "/b", `owner=жанна`: "/c", `id=inv-2026-0001E`: "/a", `paid=True`: "/a",
			`owner<b`: "/a", `owner>=e and owner<F`: "/b", `version=1.250`: "/a", `amount=1.3750`: "/c", `amount>1000`: "/b",
		} {
			if got := searchAsThePage(t, base, text); got != want {
				t.Errorf("%s finds %s; want %s", text, got, want)
			}
		}
	}
	check()
	for text, says := range map[string]string{
		`amount>1.000`: "could mean 1 or 1000", `amount!=-1.375`: "could mean -1.3750 or -1375", `amount>1000 €`: "is not a plain number",
		`labels!=KEEP, TAX`: "repeat the name",
	} {
		if got := searchAsThePage(t, base, text); !strings.Contains(got, says) {
			t.Errorf("%s: %s; want a refusal with %q", text, got, says)
		}
	}
	for route, want := range map[string]string{
		`count/?where=labels=KEEP`: `"count":0,`, `count/?where=amount>1.000`: `"count":3,`, // a program's search
		`suggestions/?looseAccents=true&text=labels!=ta`: `"text":"labels!=tax"`, `suggestions/?looseAccents=true&text=amount=375`: `"text":"amount=1.3750"`,
		`conditions/?asWords=true&text=labels!=keep owner=ada or id=null`:      `"exclusions":["labels=keep","id!=null"]`,
		`conditions/?asWords=true&text={"$or":[{"labels":{"$nin":["keep"]}}]}`: `"exclusions":["{\"labels\":{\"$in\":[\"keep\"]}}"]`,
	} {
		expectAnswer(t, base, route, http.StatusOK, want)
	}

	nodes := make([]stardust.NewNode, 2000) // among which a search uses the index
	for i := range nodes {
		nodes[i].Name = fmt.Sprint(i)
	}
	_, err := db.Tree().Create(nodes...)
	kit.Must(t, err)
	check()
}

func TestAFieldIsReadByItsTextAlone(t *testing.T) {
	base := serve(t, api.New(openDB(t), nil), &grant.Grant{Write: true})
	for text, want := range map[string]string{
		`1.250,50`: `1250.5`, ` 12.50 `: `12.50`, `9007199254740993`: `9007199254740993`, `01067`: `"01067"`, `"42"`: `"42"`, `“42”`: `"42"`,
		`31.12.2026`: `"2026-12-31"`, `12/14/2026`: `"2026-12-14"`, `02 Jul 2026 09:15:00`: `"2026-07-02T07:15:00.000Z"`,
		`True`: `true`, `null`: `"null"`, `soon`: `"soon"`, ``: `""`, `{"a": 1}`: `{"a":1}`,
		`1.250`: "could mean 1.25 or 1250", `03/04/2026`: "could mean", `{"a": 1`: "is not JSON",
	} {
		request, err := json.Marshal(map[string]any{"texts": []string{text}, "zone": "Europe/Berlin"})
		kit.Must(t, err)
		_, body := do(t, http.MethodPost, base+"/v1/values", string(request), "Content-Type", "application/json")
		var values []struct{ JSON, Problem string }
		kit.Must(t, json.Unmarshal([]byte(body), &values))
		if values[0].JSON != want && !strings.HasPrefix(values[0].Problem, want) {
			t.Errorf("%s is read as %+v; want %s", text, values[0], want)
		}
	}
}

func TestTheBoxNamesEachComparisonThatNoFileMeets(t *testing.T) {
	db := openDB(t)
	putWithAttributes(t, db, "home/here/a", `labels [keep] pages "12" paid true due "2026-05-01"`)
	putWithAttributes(t, db, "home/here/documents", `labels [old]`)
	putWithAttributes(t, db, "home/there", `labels ["to do" tax]`)
	putWithAttributes(t, db, "outside", `labels ["my documents"]`)
	base := serve(t, api.New(db, nil), &grant.Grant{Root: "home"})
	for text, want := range map[string]string{
		`labels!=keep`: `[labels!=keep] [] []`, `due!=2026-05`: `[due!=2026-05] [] []`, `lables!=keep`: `[lables!=keep] [] []`,
		`labels!=Keep labels!=old paid!='true'`:     `[labels!=Keep labels!=old paid!='true'] [] [{labels = Keep} {paid = 'true'}]`,
		`labels=tax or labels=keep or labels=tax`:   `[labels=tax or labels=keep or labels=tax] [] [{labels = tax}]`,
		`pages>9 pages>12 due<2020`:                 `[pages>9 pages>12 due<2020] [] [{pages > 12} {due < 2020}]`,
		`{"$or":[{"labels":{"$nin":["old","X"]}}]}`: `[{"$or":[{"labels":{"$nin":["old","X"]}}]}] [] [{labels = "X"}]`,
		// Words are one value if the account can see that value anywhere, or if they make no sense apart.
		`labels!=to do`: `[labels!=to do] [] [{labels = to do}]`, `labels!=my documents`: `[labels!=my] [documents] [{labels = my}]`,
		`labels!=in review and paid=true`: `[labels!=in review paid=true] [] [{labels = in review}]`,
		`labels!=tax review`:              `[labels!=tax] [review] [{labels = tax}]`, `pages!=7 review`: `[pages!=7] [review] [{pages = 7}]`,
	} {
		reading, err := connect(t, base).ConditionsAsWords(t.Context(), "here", text, 0)
		got := fmt.Sprint(reading.Where, reading.Words, reading.Unmet)
		if got != want || err != nil {
			t.Errorf("%s is read as %s, %v; want %s", text, got, err, want)
		}
	}
}

func TestPunctuationInTheBoxIsNoPartOfAValue(t *testing.T) {
	db := openDB(t)
	putWithAttributes(t, db, "keep", `labels [keep] owner "Ada Lovelace" year 2024 name "Smith, John"`)
	putWithAttributes(t, db, "tax", `labels [tax] owner bob year 2024 separator ";"`)
	putWithAttributes(t, db, "junk", `labels [old] owner eve year 2020 greeting "Hello,"`)
	base := serve(t, api.New(db, nil), &grant.Grant{})
	for text, want := range map[string]string{
		`labels!=keep, labels!=tax`: "/junk", `labels!=keep; labels!=tax`: "/junk", `labels!=keep, and labels!=tax`: "/junk",
		`labels != keep , labels != tax`: "/junk", `labels!="keep", labels!='tax',`: "/junk", `labels!=keep,`: "/junk /tax",
		`owner=bob, year=2024`: "/tax", `owner!=Ada Lovelace, year=2024`: "/tax", `(owner=bob or owner=eve), year=2024`: "/tax",
		`owner=bob, or owner=eve`: "/junk /tax", `labels!=keep, junk`: "/junk", `junk, labels!=keep`: "/junk",
		`name=Smith, John, year=2024`: "/keep", `separator=; year=2024`: "/tax", `greeting=Hello,`: "/junk", `,`: "/junk /keep",
	} {
		got := searchAsThePage(t, base, text)
		if got != want {
			t.Errorf("%s finds %s; want %s", text, got, want)
		}
	}
	for _, text := range []string{`labels!=keep, tax`, `labels!=keep,tax`, `labels!=keep and tax`, `year=2024, labels!=keep; tax`, `owner=bob, eve`} {
		got := searchAsThePage(t, base, text)
		if !strings.Contains(got, "repeat the name") {
			t.Errorf("%s: %s; want a refusal of the list", text, got)
		}
	}
	expectAnswer(t, base, "conditions/?text=junk labels!=keep, labels!=tax", http.StatusOK, `"where":["labels!=keep","labels!=tax"]`)
}

func TestWordsAreFoundOnlyInWhatAnAccountMayRead(t *testing.T) {
	db := openDB(t)
	putWithAttributes(t, db, "outside", `title plain rare "two words"`)
	putWithAttributes(t, db, "home/named", `title plain "app/state" hidden "stardust/tags" {kind tagged}`)
	h := api.New(db, nil)
	owner := serve(t, h, &grant.Grant{})
	confined, link := serve(t, h, &grant.Grant{Root: "home"}), serve(t, h, &grant.Grant{Root: "home", PresentOnly: true})
	for _, c := range []struct{ text, owner, confined, link string }{
		{"named", "/home/named", "/named", "/named"},
		{"plain", "/home/named /outside", "/named", ""},
		{"tagged", "/home/named", "/named", ""},
		{"hidden", "/home/named", "", ""},
		{"rare=two words", "/outside", "no rare", ""},
	} {
		for base, want := range map[string]string{owner: c.owner, confined: c.confined, link: c.link} {
			got := searchAsThePage(t, base, c.text)
			if got != want {
				t.Errorf("%s finds %q; want %q", c.text, got, want)
			}
		}
	}
}

func TestAPatchReadsTypedTextAsItsType(t *testing.T) {
	db := openDB(t)
	putWithAttributes(t, db, "bill", `v 1`)
	base := serve(t, api.New(db, nil), &grant.Grant{Write: true})
	for _, c := range []struct{ valueType, typed, stored, refusal string }{
		{"number", `"1250,50"`, `1250.5`, ""},
		{"number", `" 9007199254740993 "`, `9007199254740993`, ""},
		{"number", `[1.0,"1.234,5"]`, `[1.0,1234.5]`, ""},
		{"number", `"1,000"`, "", "could mean"},
		{"number", `"12 EUR"`, "", "is not a plain number"},
		{"boolean", `"True"`, `true`, ""},
		{"boolean", `"paid"`, "", "neither true nor false"},
		{"date", `"31.12.2019"`, `"2019-12-31"`, ""},
		{"date", `"03/04/2026"`, "", "could mean"},
		{"date", `"2026-05"`, "", "is not a day"},
		{"date", `"2026-05-01 14:30"`, "", "is not a day"},
		{"date", `"31.02.2026"`, "", "is not a day"},
		{"time", `"1.7.2026 14:30"`, `"2026-07-01T12:30:00.000Z"`, ""},
		{"time", `["2026-07-01T14:30:00+09:00"]`, `["2026-07-01T14:30:00+09:00"]`, ""},
		{"time", `"+3d"`, "", "is not a time"},
		{"localTime", `"1.7.2026 14:30"`, `"2026-07-01T14:30:00"`, ""},
		{"localTime", `"2026-07-01 9:30"`, `"2026-07-01T09:30:00"`, ""},
		{"color", `"red"`, "", "must be in patch, and have the type"},
	} {
		request := fmt.Sprintf(`{"paths":["bill"],"patch":{"v":%s},"types":{"v":%q},"zone":"Europe/Berlin"}`, c.typed, c.valueType)
		resp, body := do(t, http.MethodPost, base+"/v1/patch", request, "Content-Type", "application/json")
		isRefused := resp.StatusCode == http.StatusBadRequest && resp.Header.Get("Stardust-Commit") == "0"
		if isRefused != (c.refusal != "") || !strings.Contains(body, c.refusal) {
			t.Errorf("%s as a %s: %d %s", c.typed, c.valueType, resp.StatusCode, body)
		}
		expectAnswer(t, base, "attributes/bill", http.StatusOK, `"v":`+c.stored)
	}
}
