package cli

import "testing"

func TestAttributesAreReadAsPairsOrAsADocument(t *testing.T) {
	const refused = ""
	for _, c := range []struct{ typed, want string }{
		{`owner=ada`, `{"owner":"ada"}`},
		{`owner=ada year=2026`, `{"owner":"ada","year":2026}`},
		{"owner=ada,\nyear=2026 and paid=true\n", `{"owner":"ada","year":2026,"paid":true}`},
		{`{owner=ada year=2026}`, `{"owner":"ada","year":2026}`},
		{`owner=Ada Lovelace`, `{"owner":"Ada Lovelace"}`},
		{`owner = ada`, `{"owner":"ada"}`},
		{`year=1869 title=War and Peace`, `{"year":1869,"title":"War and Peace"}`},
		{`at=12:30`, `{"at":"12:30"}`},
		{`url=https://example.org/?a=b`, `{"url":"https://example.org/?a=b"}`},
		{`year="2026" zip=01234 note='a b=c' draft=null`, `{"year":"2026","zip":"01234","note":"a b=c","draft":null}`},
		{`"due date"=soon`, `{"due date":"soon"}`},
		{`labels=home labels=car`, `{"labels":["home","car"]}`},
		{`labels=["home", "car"]`, `{"labels":["home","car"]}`},

		{``, `{}`},
		{`{owner ada note a=b}`, `{"owner":"ada","note":"a=b"}`},
		{`note "a=b" token YWI=`, `{"note":"a=b","token":"YWI="}`},
		{`"a=b" c`, `{"a=b":"c"}`},
		{`{"owner=ada": null}`, `{"owner=ada":null}`},

		{`owner = Ada Lovelace`, `{"owner":"Ada Lovelace"}`},
		{`title=Re: hello`, `{"title":"Re: hello"}`},
		{`client= batch=7`, `{"client":"","batch":7}`},
		{`client= "due date"=soon`, `{"client":"","due date":"soon"}`},
		{"client =\r\nbatch = 7\r\n", `{"client":"","batch":7}`},
		{"# saved\nclient=acme\n\n  # batch=6\nbatch=7\n# end", `{"client":"acme","batch":7}`},
		{"\ufeffclient=acme\rbatch=7", `{"client":"acme","batch":7}`},
		{"labels=[\n\"a b=c\"\n]\nnote='x\n# y'", `{"labels":["a b=c"],"note":"x\n# y"}`},
		{`#pages=3 color=#fff`, `{"#pages":3,"color":"#fff"}`},
		{`e=2.718 zip=01067 total=1.250,50 due=15.06.2090`, `{"e":2.718,"zip":"01067","total":"1.250,50","due":"15.06.2090"}`},
		{`sizes=38,40 title=11 September 2001 version=20.10.24`, `{"sizes":"38,40","title":"11 September 2001","version":"20.10.24"}`},
		{`loss="NaN" owner=Nan`, `{"loss":"NaN","owner":"Nan"}`},
		{`due="03/04/2026" total='1,250'`, `{"due":"03/04/2026","total":"1,250"}`},

		{`{"accuracy": NaN}`, refused},
		{`{"losses": [1, -Infinity]}`, refused},
		{`loss=nan`, refused},
		{`loss=-inf`, refused},
		{"client=acme\nsent on=friday", refused},
		{"client=acme\nchecked\nbatch=7", refused},
		{"client=acme\nchecked", refused},
		{`client=acme # checked`, refused},
		{`client = batch = 7`, refused},
		{`due date=soon`, refused},
		{`due date = next week`, refused},
		{`YQ== 1`, refused},
		{`owner ada a=1 b=2`, refused},
		{`{owner ada a=1 b=2}`, refused},
		{`owner=ada year>2020`, refused},
		{`owner=ada or owner=bob`, refused},
		{`title=War and Peace year=1869`, refused},
		{`owner="ada`, refused},
		{`labels=[home, car] year=2026`, refused},
		{`url https://example.org/?a=b`, refused},
		{"owner=\xff", refused},
	} {
		var got []byte
		document, err := ParseAttributes(&Env{Quiet: true}, c.typed)
		if err == nil {
			got, err = document.JSON()
		}
		if string(got) != c.want {
			t.Errorf("%q: got %s, %v; want %s", c.typed, got, err, c.want)
		}
	}
}
