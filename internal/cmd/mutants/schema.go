package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/tests/mutants"
)

// selector is the environment variable that names the active mutant of a schema.
const selector = "RINGFORT_MUTANT"

// A schema is one program that contains many mutants, so that they share a compilation. It has a
// copy of each mutated function, which the original calls while that mutant is selected.
type schema struct {
	root    string
	files   map[string]*source
	members map[string]bool
}

func newSchema(root string) *schema {
	return &schema{root: root, files: map[string]*source{}, members: map[string]bool{}}
}

// add includes a mutant if it changes only the bodies of functions. Others need their own build.
func (s *schema) add(m mutants.Mutant) error {
	texts, err := m.Sources(s.root)
	if err != nil {
		return err
	}
	changes := map[*function]*function{}
	for name, text := range texts {
		original, err := s.file(name)
		if err != nil {
			return err
		}
		mutated, err := parse(name, text)
		if err != nil {
			return fmt.Errorf("mutant %s: %w", m.Name, err)
		}
		if original.outline() != mutated.outline() {
			return nil
		}
		for i, f := range mutated.functions {
			if f.body() == original.functions[i].body() {
				continue
			}
			if !f.copyable() {
				return nil
			}
			changes[original.functions[i]] = f
		}
	}
	for original, mutated := range changes {
		call, declaration := mutated.copyAs(fmt.Sprintf("mutant%d%s", len(s.members), mutated.Name))
		original.switches += fmt.Sprintf("if selectedMutant == %q { %s };", m.Name, call)
		// The directive makes the compiler name the mutant in its errors.
		original.in.copies += fmt.Sprintf("\n//line mutant-%s:1\n%s\n", m.Name, declaration)
	}
	s.members[m.Name] = true
	return nil
}

func (s *schema) file(name string) (*source, error) {
	if f := s.files[name]; f != nil {
		return f, nil
	}
	text, err := os.ReadFile(filepath.Join(s.root, filepath.FromSlash(name)))
	if err != nil {
		return nil, err
	}
	f, err := parse(name, string(text))
	if err == nil {
		s.files[name] = f
	}
	return f, err
}

// sources returns the files that the schema replaces or adds.
func (s *schema) sources() map[string]string {
	texts := map[string]string{}
	for name, f := range s.files {
		if f.copies == "" {
			continue
		}
		texts[name] = f.withBodies(func(fn *function) string { return fn.switches + fn.body() }) + f.copies
		texts[path.Join(path.Dir(name), "selectedmutant.go")] =
			fmt.Sprintf("package %s\nimport \"os\"\nvar selectedMutant = os.Getenv(%q)\n", f.syntax.Name, selector)
	}
	return texts
}

// source is a parsed Go file.
type source struct {
	text      string
	syntax    *ast.File
	functions []*function
	copies    string // mutated functions to append
}

func parse(name, text string) (*source, error) {
	syntax, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	s := &source{text: text, syntax: syntax}
	for _, d := range syntax.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Body != nil {
			s.functions = append(s.functions, &function{FuncDecl: f, in: s})
		}
	}
	return s, nil
}

func (s *source) between(from, to token.Pos) string {
	return s.text[from-s.syntax.FileStart : to-s.syntax.FileStart]
}

// outline is the text without the bodies of functions.
func (s *source) outline() string { return s.withBodies(func(*function) string { return "" }) }

func (s *source) withBodies(body func(*function) string) string {
	var text strings.Builder
	from := s.syntax.FileStart
	for _, f := range s.functions {
		text.WriteString(s.between(from, f.Body.Lbrace+1) + body(f))
		from = f.Body.Rbrace
	}
	return text.String() + s.between(from, s.syntax.FileEnd)
}

type function struct {
	*ast.FuncDecl
	in       *source
	switches string // calls of its mutated copies
}

func (f *function) body() string { return f.in.between(f.Body.Lbrace+1, f.Body.Rbrace) }

// copyable reports whether the function can call a copy of itself to the same effect. The result of
// recover depends on the depth of the call.
func (f *function) copyable() bool {
	return (f.Recv == nil || len(names(f.Recv.List[0])) == 1) && f.Type.TypeParams == nil && !strings.Contains(f.body(), "recover()")
}

// copyAs returns the function under another name, and the statements that return its result.
func (f *function) copyAs(name string) (call, declaration string) {
	var parameters, arguments []string
	for _, field := range f.Type.Params.List {
		for _, parameter := range names(field) {
			parameters = append(parameters, parameter+" "+f.in.between(field.Type.Pos(), field.Type.End()))
			if _, variadic := field.Type.(*ast.Ellipsis); variadic {
				parameter += "..."
			}
			arguments = append(arguments, parameter)
		}
	}
	declaration = fmt.Sprintf("%s%s(%s)%s", f.in.between(f.Pos(), f.Name.Pos()), name,
		strings.Join(parameters, ", "), f.in.between(f.Type.Params.End(), f.End()))
	call = fmt.Sprintf("%s(%s)", name, strings.Join(arguments, ", "))
	if f.Recv != nil {
		call = names(f.Recv.List[0])[0] + "." + call
	}
	if f.Type.Results == nil {
		return call + "; return", declaration
	}
	return "return " + call, declaration
}

// names leaves out blank identifiers.
func names(field *ast.Field) (all []string) {
	for _, name := range field.Names {
		all = append(all, name.Name)
	}
	return slices.DeleteFunc(all, func(name string) bool { return name == "_" })
}
