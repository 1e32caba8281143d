package script

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/parse"
)

// chunkName is what Redis calls a script in error messages.
const chunkName = "user_script"

// The format of gopher-lua's bytecode, which its compiler does not always check.
const (
	opcodeShift     = 26
	maxInstructions = 1<<17 - 1 // the longest jump
	maxUpvalues     = 255
)

// syntaxError is the panic value with which the passes of this package refuse a script.
type syntaxError struct {
	line    int
	message string
}

func compile(source []byte, sha string) (s *Script, err error) {
	s = &Script{sha: sha, size: len(source)}
	if bytes.HasPrefix(source, []byte("#!")) {
		end := bytes.IndexByte(source, '\n')
		if end < 0 {
			return nil, compileErrorf("Invalid script shebang")
		}
		if s.readOnly, err = parseShebang(string(source[:end])); err != nil {
			return nil, err
		}
		source = source[end:] // the newline keeps the line numbers right
	}

	defer func() {
		if p := recover(); p != nil {
			s, err = nil, describeFailure(p, source)
		}
	}()
	chunk, err := parse.Parse(bytes.NewReader(source), chunkName)
	if err != nil {
		return nil, describeFailure(err, source)
	}
	if s.proto, err = lua.Compile(new(rewriter).block(chunk), chunkName); err != nil {
		return nil, describeFailure(err, source)
	}
	s.size += finish(s.proto)
	return s, nil
}

// parseShebang parses a line such as "#!lua flags=no-writes,allow-oom".
func parseShebang(line string) (readOnly bool, err error) {
	words := strings.Fields(line)
	if words[0] != "#!lua" {
		return false, compileErrorf("Unexpected engine in script shebang: %s", words[0])
	}
	for _, option := range words[1:] {
		flags, ok := strings.CutPrefix(option, "flags=")
		if !ok {
			return false, compileErrorf("Unknown lua shebang option: %s", option)
		}
		if flags == "" {
			continue
		}
		for flag := range strings.SplitSeq(flags, ",") {
			switch flag {
			case "no-writes":
				readOnly = true
			case "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys":
			default:
				return false, compileErrorf("Unexpected flag in script shebang: %s", flag)
			}
		}
	}
	return readOnly, nil
}

// describeFailure turns an error or a panic of any pass into a *CompileError.
func describeFailure(failure any, source []byte) error {
	e := syntaxError{1, fmt.Sprint(failure)}
	switch f := failure.(type) {
	case syntaxError:
		e = f
	case *lua.CompileError:
		e = syntaxError{max(f.Line, 1), f.Message}
	case *parse.Error:
		e = syntaxError{f.Pos.Line, fmt.Sprintf("%s near '%s'", f.Message, f.Token)}
		if f.Pos.Line == parse.EOF {
			e = syntaxError{1 + bytes.Count(source, []byte("\n")), f.Message + " near '<eof>'"}
		}
	}
	return compileErrorf("Error compiling script (new function): %s:%d: %s", chunkName, e.line, e.message)
}

// finish adjusts a compiled function and those inside it, and returns the memory that they hold.
func finish(p *lua.FunctionProto) (size int) {
	if len(p.Code) > maxInstructions || len(p.DbgUpvalues) > maxUpvalues {
		panic(syntaxError{max(p.LineDefined, 1), "function is too large"})
	}
	// The table "arg" of Lua 5.0 would be allocated behind the meter's back.
	p.IsVarArg &^= lua.VarArgNeedsArg
	// Tail calls become ordinary calls, which the following RETURN instruction completes. Otherwise
	// errors would lose their line, and a stack trace would take memory for every call that was elided.
	for i, instruction := range p.Code {
		if int(instruction>>opcodeShift) == lua.OP_TAILCALL {
			p.Code[i] = instruction&(1<<opcodeShift-1) | uint32(lua.OP_CALL)<<opcodeShift
		}
	}
	// The compiler leaves much spare capacity, and names that only a debugger needs.
	p.Code, p.DbgSourcePositions = slices.Clone(p.Code), slices.Clone(p.DbgSourcePositions)
	p.DbgCalls, p.DbgLocals, p.DbgUpvalues = nil, nil, nil

	size = 2048 + 16*len(p.Code) + 96*len(p.Constants)
	for _, inner := range p.FunctionPrototypes {
		size += finish(inner)
	}
	return size
}
