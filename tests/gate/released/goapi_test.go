package released

import (
	"bytes"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/internal/testing/released"
)

const module = "github.com/ringfort/ringfort/"

// packages are those whose names are promised to programs of others.
var packages = []string{
	"client", "client/kvtest", "client/lock", "client/mirror", "client/readthrough", "client/kvotel", "shardmap", "cluster/local",
	"api/kv/v1",
}

// ofShardmap is all that is promised of that package: what the client's signatures and the guides use.
var ofShardmap = []string{"Arc", "Slot", "SlotOf", "Slots"}

// TestGoNamesAreStillThere compares the promised names, with their types, to those of the last release.
func TestGoNamesAreStillThere(t *testing.T) {
	exports := exportData(t)
	imported := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})
	var now []string
	for _, path := range packages {
		p, err := imported.Import(module + path)
		if err != nil {
			t.Fatal(err)
		}
		now = append(now, namesOf(path, p)...)
	}
	released.Check(t, "go.txt", now)
}

// exportData is the compiler's files of types, by import path.
func exportData(t *testing.T) map[string]string {
	args := []string{"list", "-deps", "-export", "-f", "{{.ImportPath}}\t{{.Export}}"}
	for _, path := range packages {
		args = append(args, module+path)
	}
	cmd := exec.Command("go", args...)
	var problem bytes.Buffer
	cmd.Stderr = &problem
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, problem.String())
	}
	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), "\t")
		files[path] = file
	}
	return files
}

// namesOf is what a program can name of a package: one line for each constant,
// variable, function, type, exported field and method.
func namesOf(path string, p *types.Package) (lines []string) {
	short := func(of *types.Package) string { return strings.TrimPrefix(of.Path(), module) }
	say := func(format string, args ...any) {
		lines = append(lines, path+": "+fmt.Sprintf(format, args...))
	}
	for _, name := range p.Scope().Names() {
		if !token.IsExported(name) || path == "shardmap" && !slices.Contains(ofShardmap, name) {
			continue
		}
		switch o := p.Scope().Lookup(name).(type) {
		case *types.Const:
			say("const %s %s = %s", name, types.TypeString(o.Type(), short), o.Val().ExactString())
		case *types.TypeName:
			typeLines(say, short, o)
		case *types.Func:
			say("func %s%s", name, signature(o.Signature(), short))
		default:
			say("var %s %s", name, types.TypeString(o.Type(), short))
		}
	}
	return lines
}

func typeLines(say func(string, ...any), short types.Qualifier, o *types.TypeName) {
	// A type that has become an alias of a more general one in its package still has its fields and methods.
	target, _ := types.Unalias(o.Type()).(*types.Named)
	if o.IsAlias() && (target == nil || target.Obj().Pkg() != o.Pkg() || target.TypeArgs() == nil) {
		say("type %s = %s", o.Name(), types.TypeString(types.Unalias(o.Type()), short))
		return
	}
	switch under := o.Type().Underlying().(type) {
	case *types.Struct:
		say("type %s struct", o.Name())
		for f := range under.Fields() {
			if f.Exported() {
				say("field %s.%s %s", o.Name(), f.Name(), types.TypeString(f.Type(), short))
			}
		}
	case *types.Interface:
		interfaceLines(say, short, o.Name(), under)
		return
	default:
		say("type %s %s", o.Name(), types.TypeString(under, short))
	}
	methods := types.NewMethodSet(types.NewPointer(o.Type()))
	values := types.NewMethodSet(o.Type())
	for m := range methods.Methods() {
		if !m.Obj().Exported() {
			continue
		}
		receiver := "*" + o.Name()
		if values.Lookup(o.Pkg(), m.Obj().Name()) != nil {
			receiver = o.Name()
		}
		say("method (%s) %s%s", receiver, m.Obj().Name(), signature(m.Type().(*types.Signature), short))
	}
}

// signature is what callers depend on: the types, not the names of parameters.
func signature(s *types.Signature, short types.Qualifier) string {
	unnamed := func(all *types.Tuple) *types.Tuple {
		var vars []*types.Var
		for v := range all.Variables() {
			vars = append(vars, types.NewParam(token.NoPos, nil, "", v.Type()))
		}
		return types.NewTuple(vars...)
	}
	if s.TypeParams().Len() == 0 {
		s = types.NewSignatureType(nil, nil, nil, unnamed(s.Params()), unnamed(s.Results()), s.Variadic())
	}
	return strings.TrimPrefix(types.TypeString(s, short), "func")
}

// interfaceLines names the methods one by one where others cannot implement the
// interface, or do not (gRPC's clients and servers grow with each method of the
// service): it may get more of them. Otherwise another method breaks programs.
func interfaceLines(say func(string, ...any), short types.Qualifier, name string, i *types.Interface) {
	grows := strings.HasPrefix(short(i.Method(0).Pkg()), "api/")
	var methods []string
	for m := range i.Methods() {
		if !m.Exported() {
			grows = true
			continue
		}
		methods = append(methods, m.Name()+signature(m.Signature(), short))
	}
	if !grows {
		say("interface %s { %s }", name, strings.Join(methods, "; "))
		return
	}
	say("interface %s", name)
	for _, m := range methods {
		say("method %s.%s", name, m)
	}
}
