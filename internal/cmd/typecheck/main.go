// Command typecheck type-checks packages for another platform. It takes seconds where go build and
// go vet take minutes, because it generates no code and skips the function bodies of dependencies.
//
// Usage: typecheck OS/ARCH [-test] [-overlay=FILE] PACKAGES...
package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: typecheck OS/ARCH [-test] [-overlay=FILE] PACKAGES...")
		os.Exit(2)
	}
	if err := check(os.Args[1], os.Args[2:]...); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// listed is what go list says about a package.
type listed struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	Module          struct{ Main bool }
}

type importer func(path string) *types.Package

// Import implements types.Importer.
func (i importer) Import(path string) (*types.Package, error) { return i(path), nil }

// check returns the errors of the first package that has any.
func check(platform string, listArgs ...string) error {
	goos, goarch, _ := strings.Cut(platform, "/")
	list := exec.Command("go", append([]string{"list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Module"}, listArgs...)...)
	list.Env, list.Stderr = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+goos, "GOARCH="+goarch), os.Stderr
	out, err := list.Output()
	if err != nil {
		return fmt.Errorf("go list: %w", err)
	}
	replaced, err := readOverlay(listArgs)
	if err != nil {
		return err
	}
	fset, checked := token.NewFileSet(), map[string]*types.Package{"unsafe": types.Unsafe}
	for packages := json.NewDecoder(bytes.NewReader(out)); packages.More(); { // dependencies come first
		var p listed
		if err := packages.Decode(&p); err != nil {
			return fmt.Errorf("go list: %w", err)
		}
		if p.ImportPath == "unsafe" || strings.HasSuffix(p.ImportPath, ".test") { // a generated main
			continue
		}
		files := make([]*ast.File, len(p.GoFiles))
		for i, name := range p.GoFiles {
			name = filepath.Join(p.Dir, name)
			if files[i], err = parser.ParseFile(fset, cmp.Or(replaced[name], name), nil, parser.SkipObjectResolution); err != nil {
				return err
			}
		}
		var problems []error
		config := types.Config{
			IgnoreFuncBodies: !p.Module.Main,
			Sizes:            types.SizesFor("gc", goarch),
			Importer:         importer(func(path string) *types.Package { return checked[cmp.Or(p.ImportMap[path], path)] }),
			Error:            func(err error) { problems = append(problems, err) },
		}
		path, _, _ := strings.Cut(p.ImportPath, " ") // a variant for tests is "path [path.test]"
		if checked[p.ImportPath], err = config.Check(path, fset, files, nil); err != nil {
			return errors.Join(problems...)
		}
	}
	return nil
}

// readOverlay returns the files that the flag -overlay of go list replaces.
func readOverlay(listArgs []string) (map[string]string, error) {
	for _, arg := range listArgs {
		if name, found := strings.CutPrefix(arg, "-overlay="); found {
			var overlay struct{ Replace map[string]string }
			data, err := os.ReadFile(name)
			if err == nil {
				err = json.Unmarshal(data, &overlay)
			}
			return overlay.Replace, err
		}
	}
	return nil, nil
}
