package console

import (
	"bytes"
	"cmp"
	"embed"
	"html/template"
	"io/fs"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
)

//go:embed templates/*.html static
var files embed.FS

// writeTimeout is how long a browser may take to receive a page.
const writeTimeout = 10 * time.Second

// page is what a handler returns.
type page struct {
	template string // its file in templates/, without .html
	status   int    // 0 is 200
	redirect string // where to go instead, after a form
	Title    string
	Refresh  time.Duration // how often the page is reloaded; 0 is never
	Data     any
}

// frame is a page with what surrounds it.
type frame struct {
	page
	Node, Section string
	Database      keySpace
	User          string
	HasToken      bool
	KeysOnly      bool // the user may not view the cluster
	MayGrant      bool
	Elsewhere     []addresses // are in every page, because this node cannot be asked once it is gone
}

type link struct {
	Label, URL string
	Current    bool
}

// Navigation returns the links to the sections that the user may open.
func (f frame) Navigation() (links []link) {
	if f.KeysOnly {
		return []link{{"Data", "/ui/data", f.Section == "Data"}}
	}
	for _, section := range []string{"Overview", "Nodes", "Shards", "Traffic", "Clients", "Quotas", "Namespaces", "Events", "Data", "Backups", "Settings", "Actions"} {
		if section == "Quotas" && !f.MayGrant {
			continue
		}
		links = append(links, link{section, "/ui/" + strings.TrimPrefix(strings.ToLower(section), "overview"), section == f.Section})
	}
	return links
}

// templates has one set for each page. They are parsed on first use, so that a node whose console is
// never opened does not pay for them.
var templates = sync.OnceValue(func() map[string]*template.Template {
	shared := template.Must(template.New("").Funcs(formats).ParseFS(files, "templates/_*.html"))
	pages, _ := fs.Glob(files, "templates/[a-z]*.html") // the pattern is valid
	sets := make(map[string]*template.Template)
	for _, file := range pages {
		sets[strings.TrimSuffix(path.Base(file), ".html")] = template.Must(template.Must(shared.Clone()).ParseFS(files, file))
	}
	return sets
})

func (f frame) render(w http.ResponseWriter, pool *clientmem.Pool, memory *clientmem.Account) {
	// Gathering the figures may have used up the server's deadline. If this fails, so does the write.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout))
	if f.redirect != "" {
		w.Header().Set("Location", f.redirect)
		w.WriteHeader(http.StatusSeeOther)
		return
	}
	var body bytes.Buffer
	if err := templates()[f.template].ExecuteTemplate(&body, "layout", f); err != nil {
		http.Error(w, "The console could not render this page: "+err.Error(), http.StatusInternalServerError)
		return
	}
	if f.status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Bearer realm="ringfort"`)
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Length", strconv.Itoa(body.Len()))
	w.WriteHeader(cmp.Or(f.status, http.StatusOK))
	// The page replaces the estimates of its parts. It is not refused, because it may report an action.
	memory.Release()
	memory.Adjust(body.Cap())
	wait := pool.NewWait(clientmem.Interrupt(http.NewResponseController(w).SetWriteDeadline), memory)
	wait.Begin()
	defer wait.End()
	_, _ = body.WriteTo(w) // the browser has gone
}

// staticFiles sets the content types itself, because those of package mime depend on the machine.
func staticFiles() http.Handler {
	types := map[string]string{".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml"}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := strings.TrimPrefix(r.URL.Path, "/ui/")
		content, err := files.ReadFile(name)
		if err != nil || types[path.Ext(name)] == "" {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", types[path.Ext(name)])
		_, _ = w.Write(content) // the browser has gone
	})
}

// notFound is the error of a page about something that does not exist.
type notFound string

func (e notFound) Error() string { return string(e) }

func missingPage(*request) (page, error) { return page{}, notFound("The console has no such page.") }

// errorPage asks for credentials, or says what went wrong.
func errorPage(err error, presented bool) page {
	p := page{template: "error", status: http.StatusServiceUnavailable, Title: "The request failed", Data: err.Error()}
	if _, is := err.(notFound); is {
		p.status, p.Title = http.StatusNotFound, "Not found"
		return p
	}
	switch kverr.KindOf(err) {
	case kverr.Unauthenticated:
		p = page{template: "signin", status: http.StatusUnauthorized, Title: "Sign in"}
		if presented {
			p.Data = err.Error()
		}
	case kverr.Denied:
		p.status, p.Title = http.StatusForbidden, "Permission denied"
	case kverr.Invalid, kverr.TooLarge:
		p.status, p.Title = http.StatusBadRequest, "Invalid request"
	}
	return p
}
