package rename

import (
	"bytes"
	"net/url"
	"reflect"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/objectstore"
)

var names = Names{Bucket: "front", Prefix: "a b/é&/", Location: "http://front/k?a&b"}

func TestDocument(t *testing.T) {
	for document, want := range map[string]string{
		"<L><Name>back</Name><Prefix>a b/é&amp;/x</Prefix><Marker/><NextMarker></NextMarker></L>":          "<L><Name>front</Name><Prefix>x</Prefix><Marker/><NextMarker></NextMarker></L>",
		"<L><Contents><Key>a b/&#233;&#x26;/\x01&#x1;</Key><Owner><Name>n</Name></Owner></Contents></L>":   "<L><Contents><Key>\x01&#x1;</Key><Owner><Name>n</Name></Owner></Contents></L>",
		"<L><Prefix>a b/é&amp;/</Prefix><KeyMarker>a+b/%C3%A9%26/%2B</KeyMarker><EncodingType>url</E></L>": "<L><Prefix></Prefix><KeyMarker>%2B</KeyMarker><EncodingType>url</E></L>",
		"<L><EncodingType>url</EncodingType><C><Prefix>a%20b%2F%C3%A9%26%2Fd%2F</Prefix></C></L>":          "<L><EncodingType>url</EncodingType><C><Prefix>d%2F</Prefix></C></L>",
		"<L>\n<Version><Key>a b/other</Key></Version>\n<New>1</New></L>":                                   "<L>\n\n<New>1</New></L>",
		`<?xml?> <R x="y"><Location>l</Location><Bucket>back</Bucket><Key>a b/é&amp;/k</Key></R>`:          `<?xml?> <R x="y"><Location>http://front/k?a&amp;b</Location><Bucket>front</Bucket><Key>k</Key></R>`,
		`{"a": "<"}`: `{"a": "<"}`,
	} {
		if got := Document([]byte(document), names).Document; string(got) != want {
			t.Errorf("%s\nbecame\n%s", document, got)
		}
	}
}

func TestDocumentTellsWhatItLists(t *testing.T) {
	got := Document([]byte(`<L>
<Contents><Key>p/</Key></Contents>
<Contents><Key>p/a&amp;</Key><ETag>&quot;e&quot;</ETag><Size>3</Size></Contents>
<Version><Key>p/b</Key><VersionId>2</VersionId><IsLatest>true</IsLatest><ETag>"f"</ETag></Version>
<Version><Key>p/b</Key><VersionId>1</VersionId><IsLatest>false</IsLatest></Version>
<DeleteMarker><IsLatest>true</IsLatest><Key>p/c</Key></DeleteMarker>
<Error><Key>p/d</Key></Error></L>`), Names{Prefix: "p/"})
	got.Document = nil
	want := Result{Root: "L", HadPrefixItself: true, Failed: map[string]bool{"d": true}, Latest: []objectstore.ObjectMeta{
		{Path: "a&", ETag: "e", Size: 3}, {Path: "b", ETag: "f", Version: "2"}, {Path: "c", Size: -1},
	}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%+v", got)
	}
}

func TestAppend(t *testing.T) {
	for document, want := range map[string]string{"<R><a/></R>\n": "<R><a/><b/></R>\n", `<?xml?><R x="/"/>`: `<?xml?><R x="/"><b/></R>`, "": ""} {
		if got := Append([]byte(document), []byte("<b/>")); string(got) != want {
			t.Errorf("%s became %s", document, got)
		}
	}
}

func TestIsProlog(t *testing.T) {
	for data, want := range map[string]bool{"<?xml v?>\n  ": true, " ": true, "<?xml v": false, " <R>": false, "text": false} {
		if IsProlog([]byte(data)) != want {
			t.Errorf("%q", data)
		}
	}
}

func FuzzDocument(f *testing.F) {
	f.Add("<L><Contents><Key>a/b</Key></Contents></L>", "a/", "b")
	f.Add("</a></a><a><b><Key>&#x;</Key></b>", "é &/", "%+")
	f.Fuzz(func(t *testing.T, document, prefix, key string) {
		Append(Document([]byte(document), Names{Prefix: prefix}).Document, []byte("<a/>"))
		if key == "" || strings.Contains(escape(prefix+key), "\uFFFD") {
			return
		}
		for encoding, spelled := range map[string]string{"": escape(prefix + key), "url": url.QueryEscape(prefix + key)} {
			got := Document([]byte("<L><EncodingType>"+encoding+"</EncodingType><Contents><Key>"+spelled+"</Key></Contents></L>"), Names{Prefix: prefix})
			if len(got.Latest) != 1 || string(got.Latest[0].Path) != key || !bytes.HasSuffix(got.Document, []byte("</Key></Contents></L>")) {
				t.Errorf("%q: %+v", spelled, got)
			}
		}
	})
}
