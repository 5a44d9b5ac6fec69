package programs

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/query"
)

func TestTypedConditionsGiveThePlainAnswerOrItsObstacle(t *testing.T) {
	t.Parallel()
	tokyo := time.FixedZone("JST", 9*3600)
	now := time.Date(2026, 5, 2, 10, 0, 0, 0, tokyo)
	_, tree := openAt(t, newPath(t), &stardust.Options{Now: func() time.Time { return now }})
	putAll(t, tree,
		"/a", `owner ada, due "2099-03-01", price 9.5, month 3, title "War and Peace", start "15:00", zip "01234", "due date" soon`,
		"/b", `owner bob, due "2019-11-05", price 0.2, month 1, title "x + y = z", start "09:00", code "1,000"`,
		"/c", `owner "Ada Lovelace", due "2026-05-01", title "2026-05-01", taken "`+stardust.FormatTime(now.Add(-9*time.Hour))+`"`,
		"/d", `due soon, title "'tis", taken ["2026-05-01T23:30:00+09:00"], url "http://x/?a=1&b=2"`)
	options := func(typed string) *stardust.FindOptions {
		return &stardust.FindOptions{Where: []string{typed}, FrontEnd: query.FrontEndOptions{Zone: tokyo}}
	}
	for typed, want := range map[string]string{
		`owner!=ada`: "/b /c /d", `owner != 'ada'`: "/b /c /d", `owner=“ada”`: "/a", `owner=Ada Lovelace`: "/c", `owner=null`: "/d",
		`due date = soon`: "/a", `"due date"=soon`: "/a", `title='tis`: "/d", `title<m`: "/a /c /d", `title=Last Christmas`: "",
		`due<yesterday`: "/b", `due<=yesterday`: "/b /c", `due=yesterday`: "/c", `due!=yesterday`: "/a /b /d", `due>yesterday`: "/a",
		`due<"yesterday"`: "/a /b /c /d", `due<30d`: "/b", `due>30d`: "/a /c", `due < 2 days ago`: "/b", `due<31.12.2019`: "/b",
		`due=1 May 2026`: "/c", `due>=2020`: "/a /c", `due<=2026-05`: "/b /c", `due<2026-02-31`: "/b", `start>14:30`: "/a",
		`taken=today`: "/c", `taken=2026-05-01`: "/d", `taken>2026-05-01 23:45`: "/c", `taken<2026-05-01T16:00:00Z`: "/d",
		`price>9,4`: "/a", `price=9,50`: "/a", `price>.5`: "/a", `price<1250,50`: "/a /b", `price<1,234.5`: "/a /b", `month>=03`: "/a", `zip>=01000`: "/a", `code=1,000`: "/b",
		`due>=2019-01-01 and owner=bob`: "/b", `owner=bob AND due<now`: "/b", `owner=ada month>1`: "/a", `month>0 and <3`: "/b",
		`owner=ada or owner=bob and month=2`: "/a", `owner="ada" || owner='bob'`: "/a /b", `title=War and Peace and due date=soon`: "/a",
		`title=War and Peace`: "/a", `title=x + y = z`: "/b", `url!=http://x/?a=1&b=2`: "/a /b /c",
	} {
		found := wantFound(t, tree, nil, options(typed), want)
		count, err := tree.Count("/", nil, options(typed))
		if err != nil || count != int64(len(found)) {
			t.Errorf("%s: counted %d, %v", typed, count, err)
		}
	}
	b := tree.NewBatch(nil)
	defer b.Close()
	for typed, says := range map[string]string{
		`due<03/04/2026`: "could mean March 4", `due=03/04/2026`: "could mean", `due!=03/04/2026`: "could mean", `price>1,000`: "could mean 1 or 1000",
		`due<next week`: "is not a time", `due<tomorrow`: "is not a time", `due<31.12.19`: "is not a time", `price>9 EUR`: "is not a plain number",
		`due<todya`: "is not a time", `due>=yesteday 14:00`: "is not a time", `due>Tommorow`: "is not a time", `due<nwo`: "is not a time",
		`owner=ada and month==3`: "== is no comparison", `owner="ada`: "double quotes", `$size>5`: "is no attribute",
	} {
		for _, err := range []error{errorOf(findAll(tree, "/", nil, options(typed))), errorOf(b.Count("/", nil, options(typed)))} {
			if !errors.Is(err, stardust.StatusInvalidArgument) || !strings.Contains(err.Error(), says) {
				t.Errorf("%s: %v; want a refusal with %q", typed, err, says)
			}
		}
	}
	wantFound(t, b, nil, options("owner=ada"), "/a")
}

func TestTextThatWouldBeMisreadIsRefusedUnlessAFileHasIt(t *testing.T) {
	t.Parallel()
	const syntax, order, boolean, several, noTime = "no parentheses", "the attribute first", "true and false", "repeat the name", "is not a time"
	_, tree := openAt(t, newPath(t), nil)
	putAll(t, tree, "/bills/a", `owner ada, total 9, paid true, labels [paid tax], due "2099-03-01"`, "/bills/b", `owner bob, paid false`)
	for _, c := range []struct{ typed, says, alibi string }{
		{`(owner=ada or owner=bob)`, syntax, `"(owner" x`},
		{`total=9 and(owner=ada or owner=bob)`, syntax, `"and(owner" x`},
		{`note=a (total=c)`, syntax, `note "a (total=c)"`},
		{`not labels=tax`, syntax, `"not labels" x`},
		{`owner=ada AND NOT labels!=tax`, syntax, `"NOT labels" x`},
		{`owner=ada not labels=tax`, syntax, `owner "ada not"`},
		{`1<total<50`, order, `"1" x`},
		{`2020-01-01 <= due < today`, order, `"2020-01-01" x`},
		{`50>total`, order, `"50" x`},
		{`owner~=ad`, "there are only", `"owner~" x`},
		{`paid!=True`, boolean, `paid True`},
		{`paid=flase`, boolean, `paid flase`},
		{`paid=no`, boolean, `paid no`},
		{`paid!=1`, boolean, `paid 0`},
		{`due!=None`, "written null", `due None`},
		{`owner=ada or bob`, several, `owner "ada or bob"`},
		{`labels!=paid,tax`, several, `labels ["paid,tax"]`},
		{`owner=ada,bob`, several, `owner "Smith,John"`},
		{`owner!=ada, bob`, several, `owner "ada, bob"`},
		{`owner!=ada and bob`, several, `owner "ada and bob"`},
		{`owner!=ada|bob`, several, `owner "ada|bob"`},
		{`owner!=ada,nobody`, several, `owner "Smith,John"`},
		{`owner!=ada,`, several, `owner "ada,"`},
		{`total=1 or owner!=ada;bob`, several, `owner "ada;bob"`},
		{`labels!=absent,labels!=tax`, "with spaces", `labels "absent,labels!=tax"`},
		{`paid=yes`, boolean, `paid no`},
		{`due=None`, "written null", `due soon`},
		{`labels=[tax, paid]`, several, `labels "[tax, paid]"`},
		{`owner=ada&&total>1`, "with spaces", `owner "ada&&total>1"`},
		{`due=todya`, noTime, `due todya`},
		{`due<heute`, noTime, `due soon`},
		{`due=this month`, noTime, `due soon`},
	} {
		o := &stardust.FindOptions{Where: []string{c.typed}}
		b := tree.NewBatch(nil)
		for _, err := range []error{errorOf(findAll(tree, "/bills", nil, o)), errorOf(tree.Facets("owner", "/", nil, o)), errorOf(b.Count("/", nil, o))} {
			if !errors.Is(err, stardust.StatusInvalidArgument) || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%s: %v; want a refusal with %q", c.typed, err, c.says)
			}
		}
		wantFound(t, tree, stardust.Filter{"owner": "eve"}, o, "") // a refusal would tell of the files outside the view
		ok(t, b.WriteFile("/elsewhere", nil, withAttributes(t, c.alibi)))
		if _, err := findAll(b, "/bills", nil, o); err != nil {
			t.Errorf("%s beside %s: %v", c.typed, c.alibi, err)
		}
		b.Close()
	}
	for typed, want := range map[string]string{
		`"not labels"=tax`: "", `paid="True"`: "", `owner=True`: "", `total=1`: "", `size (cm)>1`: "", `2024=x`: "", `due=soon`: "",
		`owner=ada and bob`: "", `owner=ada, eve`: "", `owner=ada or not`: "", `owner<todya`: "/bills/a /bills/b", `due<z`: "/bills/a",
	} {
		wantFound(t, tree, nil, &stardust.FindOptions{Where: []string{typed}}, want)
	}
}

func TestAProgramsConditionWorksWhileNoFileHasItsText(t *testing.T) {
	t.Parallel()
	_, tree := openAt(t, newPath(t), nil)
	putAll(t, tree, "/a", `severity High, paid true, labels [black white], city Paris, price 9, due "2099-03-01", answer rather`, "/b", `paid false, price 5`)
	for typed, want := range map[string]string{
		`severity=High or severity=None`: "/a", `severity=None`: "", `severity!=None`: "/a /b", `absent=None`: "", `due!=null and due!=None`: "/a",
		`paid=true or paid=yes or paid=1`: "/a", `paid!=yes and paid!=1 and paid!=true`: "/b", `price=5 or paid=yes`: "/b",
		`labels=black and white`: "", `price=5 or labels=black,white`: "/b", `city!=Paris, Texas`: "/a /b", `city=Paris,Texas`: "",
		`price=9,5`: "", `price!=9,5`: "/a /b", `price=5 or due=next sprint`: "/b", `answer=rather not and price=9`: "",
		`not after<2027-01-01`: "", `[draft]=1`: "", `note=a (b=c)`: "", `tag<a<b`: "", `price=5 or not paid=true`: "/b",
	} {
		wantFound(t, tree, nil, &stardust.FindOptions{Where: []string{typed}, Kind: "file"}, want)
	}
	wantFound(t, tree, nil, &stardust.FindOptions{Where: []string{"paid!=yes", "paid!=true"}, Kind: "file"}, "/b")
}

func TestARepeatedQueryIsRefusedOnceNoFileHasItsText(t *testing.T) {
	t.Parallel()
	_, tree := openAt(t, newPath(t), nil)
	putAll(t, tree, append(manyFiles(3000, func(int) string { return "paid true" }), "/text", "paid True")...)
	o := &stardust.FindOptions{Where: []string{"paid!=True"}, Kind: "file"}
	count, err := tree.Count("/", nil, o)
	ok(t, err, errorOf(tree.Transact(func(b *stardust.Batch) error { return b.Delete("/text", nil) })))
	_, err = tree.Count("/", nil, o)
	if count != 3000 || !errors.Is(err, stardust.StatusInvalidArgument) {
		t.Errorf("counted %d, and then %v", count, err)
	}
}

func TestTheSearchBoxTakesWhatIsNoConditionForAName(t *testing.T) {
	t.Parallel()
	_, tree := openAt(t, newPath(t), nil)
	putAll(t, tree, "/report", `year 2025, owner "Ada Lovelace", "due date" soon`, "/sandra", `year 2024, owner bob`, "/other", "year 2024, owner bob",
		"/Django==4.2", "n 1", "/e=mc2", "n 1", "/{draft}", "n 1")
	options := func(r query.Reading) *stardust.FindOptions {
		return &stardust.FindOptions{Where: r.Where, FrontEnd: query.FrontEndOptions{NamePart: r.NamePart}}
	}
	for text, want := range map[string]string{
		`year >= 2025`: "/report", `owner=Ada Lovelace`: "/report", `due date=soon`: "/report", `"due date"=soon`: "/report",
		`year>=2024 REP`: "/report", `sand year=2024`: "/sandra", `year>=2024 absent`: "", `year=2024 and owner=bob`: "/other /sandra",
		`django==4`: "/Django==4.2", `e=mc2`: "/e=mc2", `{draft}`: "/{draft}", `s*a`: "/sandra", `"rep"`: "/report",
	} {
		reading, err := query.ReadSearchBox(text, time.Now(), func(r query.Reading) (bool, error) {
			count, err := tree.Count("/", nil, options(r))
			return count > 0, err
		})
		ok(t, err)
		wantFound(t, tree, nil, options(reading), want)
	}
}

func TestAPatternMatchesBothSpellingsOfAnAccent(t *testing.T) {
	t.Parallel()
	_, tree := openAt(t, newPath(t), nil)
	const composed, decomposed = "r\u00e9sum\u00e9", "re\u0301sume\u0301"
	putAll(t, tree, "/a/"+composed, "n 1", "/b/"+decomposed, "n 1", "/c/resume", "n 1")
	for _, name := range []string{composed, decomposed, "r?sum[\u00e9]"} {
		for _, o := range []stardust.FindOptions{
			{Name: name + "*"}, {IName: strings.ToUpper(name)}, {Path: "*/" + name}, {FrontEnd: query.FrontEndOptions{NamePart: name}},
		} {
			wantFound(t, tree, nil, &o, "/a/"+composed+" /b/"+decomposed)
		}
	}
}

func TestTypedConditionsReadNumbersAndDatesThatAreStoredAsText(t *testing.T) {
	t.Parallel()
	_, tree := openAt(t, newPath(t), nil)
	putAll(t, tree, manyFiles(300, func(int) string { return "other 1" })...) // so that the indexes are used
	putAll(t, tree,
		"/a", `year "2026", due "15.06.2090", total "1.250,50", zip "01067", seen ["1 May 2026" x], sent "03/04/2026", paid "1,250"`,
		"/b", `year "999", due "28.02.2019", total "9.5", zip "1067", seen ["2026/4/30"], sent "15.06.90"`,
		"/c", `year 2026, due "2019-03-01", total 1000, zip 10115, seen "2026-5-1"`,
		"/d", `year unknown, due "12 crates", total "on request", seen "2026-05"`)
	for typed, want := range map[string]string{
		`year>=2026`: "/a /c", `year<2026`: "/b", `year>="2026"`: "/a /b /d", `year>1e3`: "/a /c",
		`due<2025-01-01`: "/b /c", `due>today`: "/a", `due=2090-06-15`: "/a", `due=2019`: "/b /c", `due!=2019-02 and due!=null`: "/a /c /d",
		`total>1000`: "/a", `total>9,4`: "/a /b /c", `total=1.250,50`: "/a", `total=1250.5`: "", `total=9.50`: "",
		`zip=1067`: "/b", `zip=01067`: "/a", `zip<2000`: "/a /b",
		`seen=2026-05-01`: "/a /c /d", `seen<1.5.2026`: "/b", `sent>1980 and sent<2100`: "/a /b", `sent="03/04/2026"`: "/a", `paid>1`: "/a", `paid=7`: "",
	} {
		o := &stardust.FindOptions{Where: []string{typed}}
		found := wantFound(t, tree, nil, o, want)
		if count, err := tree.Count("/", nil, o); err != nil || count != int64(len(found)) {
			t.Errorf("%s: counted %d, %v", typed, count, err)
		}
	}
	for typed, says := range map[string]string{
		`sent=2026-03`: `"/a": a stored text can be read in two ways`, `sent<2000-01-01`: `"/b": a stored text`, `paid>1000`: `"/a": a stored text`,
		`paid<1250`: `"/a": a stored text`, `sent<04/03/2026`: "could mean", `total>1,000`: "could mean",
	} {
		if _, err := tree.Count("/", nil, &stardust.FindOptions{Where: []string{typed}}); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v; want a refusal with %q", typed, err, says)
		}
	}
}
