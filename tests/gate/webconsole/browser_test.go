package webconsole

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"maps"
	"mime/multipart"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"golang.org/x/net/html"

	"github.com/ringfort/ringfort/node/nodetest"
)

// browser loads pages from one node, and submits their forms as a real browser would.
type browser struct {
	t         *testing.T
	origin    string
	token     string
	transport *http.Transport
}

func newBrowser(t *testing.T, c *nodetest.Cluster, node int, secure *tls.Config) *browser {
	b := &browser{t: t, origin: "http://" + addressOf(node)}
	if secure != nil {
		b.origin = "https://" + addressOf(node)
	}
	b.transport = &http.Transport{
		TLSClientConfig: secure,
		DialContext:     func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) },
	}
	t.Cleanup(b.transport.CloseIdleConnections)
	return b
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// send takes headers of the form "Name: value". It does not follow redirects.
func (b *browser) send(method, target, body string, headers ...string) page {
	b.t.Helper()
	r, err := http.NewRequestWithContext(b.t.Context(), method, b.origin+target, strings.NewReader(body))
	must(b.t, err)
	if b.token != "" {
		r.Header.Set("Authorization", "Bearer "+b.token)
	}
	for _, header := range headers {
		if name, value, _ := strings.Cut(header, ": "); name == "Host" {
			r.Host = value
		} else {
			r.Header.Add(name, value)
		}
	}
	synctest.Wait() // otherwise an in-memory connection may apply the last request's deadline to this one
	response, err := b.transport.RoundTrip(r)
	must(b.t, err)
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	must(b.t, err)
	p := page{Response: response, browser: b, body: string(content)}
	p.root, err = html.Parse(bytes.NewReader(content))
	must(b.t, err)
	return p
}

func (b *browser) get(target string, headers ...string) page {
	b.t.Helper()
	return b.send("GET", target, "", headers...)
}

// open requires that a page loads.
func (b *browser) open(target string) page {
	b.t.Helper()
	return b.get(target).want(http.StatusOK)
}

func keyQuery(key string) string { return "?key=" + url.QueryEscape(key) }

// put writes a key through the HTTP API.
func (b *browser) put(key, value string) {
	b.t.Helper()
	b.send("PUT", "/v1/key"+keyQuery(key), value).want(http.StatusNoContent)
}

// stored reads a key through the HTTP API.
func (b *browser) stored(key string) page {
	b.t.Helper()
	return b.get("/v1/key" + keyQuery(key))
}

func (b *browser) wantStored(key, value string) {
	b.t.Helper()
	if got := b.stored(key).want(http.StatusOK).body; got != value {
		b.t.Fatalf("the key %q has the value %.100q, want %.100q", key, got, value)
	}
}

type page struct {
	*http.Response
	browser *browser
	body    string
	root    *html.Node
}

func (p page) failf(format string, args ...any) {
	p.browser.t.Helper()
	shown := cmp.Or(p.text("#main"), p.body)
	p.browser.t.Fatalf("%s %.100s answered %d %.1500q; "+format, append([]any{p.Request.Method, p.Request.URL, p.StatusCode, shown}, args...)...)
}

func (p page) want(status int) page {
	p.browser.t.Helper()
	if p.StatusCode != status {
		p.failf("want status %d", status)
	}
	return p
}

// wantText requires phrases in the text of an element.
func (p page) wantText(selector string, phrases ...string) page {
	p.browser.t.Helper()
	for _, phrase := range phrases {
		if !strings.Contains(p.text(selector), phrase) {
			p.failf("want %q in %s", phrase, selector)
		}
	}
	return p
}

// follow loads the page that a form has led to.
func (p page) follow() page {
	p.browser.t.Helper()
	return p.browser.open(p.want(http.StatusSeeOther).Header.Get("Location"))
}

// link returns the target of the last link with a label, or "".
func (p page) link(label string) (target string) {
	for _, a := range p.all("a") {
		if to, err := p.Request.URL.Parse(attribute(a, "href")); err == nil && rawText(a) == label {
			target = to.RequestURI()
		}
	}
	return target
}

// all returns the elements that match a selector, which is a sequence of tags, #ids and .classes.
func (p page) all(selector string) []*html.Node {
	found := []*html.Node{p.root}
	for part := range strings.FieldsSeq(selector) {
		var inside []*html.Node
		for _, parent := range found {
			for n := range parent.Descendants() {
				hasClass := part[0] == '.' && slices.Contains(strings.Fields(attribute(n, "class")), part[1:])
				if n.Type == html.ElementNode && (n.Data == part || "#"+attribute(n, "id") == part || hasClass) {
					inside = append(inside, n)
				}
			}
		}
		found = inside
	}
	return found
}

// text returns the words in the matching elements, with a space wherever there is a tag.
func (p page) text(selector string) string {
	var words []string
	for _, element := range p.all(selector) {
		for n := range element.Descendants() {
			if n.Type == html.TextNode {
				words = append(words, strings.Fields(n.Data)...)
			}
		}
	}
	return strings.Join(words, " ")
}

func rawText(element *html.Node) (text string) {
	for n := range element.Descendants() {
		if n.Type == html.TextNode {
			text += n.Data
		}
	}
	return text
}

func hasAttribute(n *html.Node, name string) bool {
	return slices.ContainsFunc(n.Attr, func(a html.Attribute) bool { return a.Key == name })
}

func attribute(n *html.Node, name string) string {
	for _, a := range n.Attr {
		if a.Key == name {
			return a.Val
		}
	}
	return ""
}

type form struct {
	browser *browser
	action  string
	fields  map[string]string
}

// form returns the page's form that changes something, as it is filled in.
func (p page) form() form {
	p.browser.t.Helper()
	forms := p.all("form")
	i := slices.IndexFunc(forms, func(n *html.Node) bool { return attribute(n, "method") == "post" })
	if i < 0 || len(p.all("#save"))+len(p.all("#confirm")) == 0 {
		p.failf("want a form")
	}
	f := form{p.browser, attribute(forms[i], "action"), make(map[string]string)}
	for n := range forms[i].Descendants() {
		switch name := attribute(n, "name"); {
		case n.Type != html.ElementNode:
		case n.Data == "input":
			f.fields[name] = attribute(n, "value")
		case n.Data == "textarea":
			f.fields[name] = strings.ToValidUTF8(rawText(n), "\uFFFD")
		case n.Data == "option" && (hasAttribute(n, "selected") || f.fields[attribute(n.Parent, "name")] == ""):
			f.fields[attribute(n.Parent, "name")] = attribute(n, "value")
		}
	}
	return f
}

// with returns a copy with alternating names and values filled in.
func (f form) with(pairs ...string) form {
	f.fields = maps.Clone(f.fields)
	for pair := range slices.Chunk(pairs, 2) {
		f.fields[pair[0]] = pair[1]
	}
	return f
}

// in returns the form in another browser.
func (f form) in(b *browser) form {
	f.browser = b
	return f
}

func (f form) submit(headers ...string) page {
	f.browser.t.Helper()
	var body strings.Builder
	w := multipart.NewWriter(&body)
	lineBreaks := strings.NewReplacer("\r\n", "\r\n", "\r", "\r\n", "\n", "\r\n")
	for name, value := range f.fields {
		must(f.browser.t, w.WriteField(name, lineBreaks.Replace(value)))
	}
	must(f.browser.t, w.Close())
	return f.browser.send("POST", f.action, body.String(), append(headers, "Content-Type: "+w.FormDataContentType())...)
}
