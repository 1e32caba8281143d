package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/internal/text/spelling"
)

// Special results of Explain: what the caller asked to see instead of a start.
var (
	ErrHelp    = errors.New("help requested")
	ErrVersion = errors.New("version requested")
)

// Problems are everything that is wrong: with flags, variables and defaults, in the
// order of the flags, then with the file, line by line.
type Problems []string

func (f Problems) Error() string { return strings.Join(f, "\n") }

// Sources is where a configuration comes from, beside the arguments.
type Sources struct {
	Env      func(string) (string, bool)
	ReadFile func(string) ([]byte, error) // of --config; nil: there are no files
	EnvNames func() []string              // all variables, to find misspelt ones; nil: none are looked for
	Hostname string                       // the default name; empty: --name is required
	Memory   uint64                       // bytes that the process may use; 0: unknown
}

// credentialSettings may be empty only in the file. An empty flag or variable comes from an unset shell
// variable, and would turn off the TLS that the file asks for, or trust the system's CAs.
var credentialSettings = []string{"certs", "tls-cert", "tls-key", "tls-ca"}

// Origin says for one setting what it is and where that came from.
type Origin struct {
	Name, Value, Source string // Source: a flag, a variable, a line of a file or "default"
	// Unset: nobody has set it, and no value would mean the same. Value is empty, and
	// Source says in words what holds instead.
	Unset bool
}

// Explain reads arguments (without the program's name), the environment and the
// configuration file that either of them names, and says for every setting where it came
// from. Flags come before variables, variables before the file, the file before defaults.
// The error is ErrHelp, ErrVersion or Problems.
func Explain(args []string, from Sources) (*Config, []Origin, error) {
	c := &Config{Name: from.Hostname}
	given, strays, err := scan(args)
	if err != nil {
		return nil, nil, err
	}
	var problems located
	problems.add(0, strays...)
	if from.EnvNames != nil {
		problems.add(0, strayVariables(from.EnvNames())...)
	}
	file := make(map[string]fileValue)
	if path, ok := configFile(given, from); ok {
		file, c.Ignored = readFile(path, from.ReadFile, &problems)
	}
	var origins []Origin
	lines := make(map[string]fileValue) // of the settings that come from the file
	for _, s := range settings {
		value, source, found := s.resolve(given, from.Env, file)
		if !found {
			origin := Origin{Name: s.name, Source: s.absent, Unset: true}
			if s.name == "name" && from.Hostname != "" {
				origin = Origin{Name: s.name, Value: from.Hostname, Source: "the host's name"}
			}
			origins = append(origins, origin)
			continue
		}
		value = s.sizedFor(from.Memory, value)
		origins = append(origins, Origin{Name: s.name, Value: value, Source: source})
		c.noteSource(s, s.kindOf(source))
		if v, ok := file[s.name]; ok && v.source == source {
			lines[s.name] = v
		}
		if _, inFile := lines[s.name]; value == "" && !inFile && slices.Contains(credentialSettings, s.name) {
			problems.add(0, source+" is empty: give it a value, or omit it")
		}
		if err := s.set(c, value); err != nil {
			problems.add(lines[s.name].line, fmt.Sprintf("%s: %v", source, err))
			// The default stands in, so that the rest can still be checked.
			if s.def != "" {
				_ = s.set(c, s.sizedFor(from.Memory, s.def))
			}
		}
	}
	for _, problem := range c.problems() {
		// It begins with the flag of the setting that is to be changed.
		flag, _, _ := strings.Cut(problem, " ")
		if v, ok := lines[strings.TrimPrefix(flag, "--")]; ok {
			problems.add(v.line, v.where+": "+problem)
		} else {
			problems.add(0, problem)
		}
	}
	if len(problems) > 0 {
		return nil, nil, problems.inOrder()
	}
	return c, origins, nil
}

// locatedProblem is a problem and the line of the file that it is about, 0 for none.
type locatedProblem struct {
	line    int
	problem string
}

type located []locatedProblem

func (l *located) add(line int, problems ...string) {
	for _, f := range problems {
		*l = append(*l, locatedProblem{line, f})
	}
}

func (l located) inOrder() Problems {
	slices.SortStableFunc(l, func(a, b locatedProblem) int { return a.line - b.line })
	problems := make(Problems, len(l))
	for i, f := range l {
		problems[i] = f.problem
	}
	return problems
}

// resolve finds the value that counts.
func (s setting) resolve(given map[string]string, env func(string) (string, bool), file map[string]fileValue) (value, source string, found bool) {
	if v, ok := given[s.name]; ok {
		return v, "--" + s.name, true
	}
	if v, ok := env(s.envName()); ok {
		return v, s.envName(), true
	}
	if v, ok := file[s.name]; ok {
		return v.value, v.source, true
	}
	return s.def, "default", s.def != ""
}

func configFile(given map[string]string, from Sources) (path string, ok bool) {
	if from.ReadFile == nil {
		return "", false
	}
	if path, ok = given[configFlag]; ok {
		return path, true
	}
	return from.Env(fileEnv)
}

// configFlag is the one flag that is not a setting: a file cannot name itself.
const configFlag = "config"

// scan takes --name=value, --name value, --switch and the same with one dash.
func scan(args []string) (given map[string]string, problems Problems, err error) {
	given = make(map[string]string)
	for len(args) > 0 {
		arg := args[0]
		args = args[1:]
		name, isFlag := strings.CutPrefix(arg, "-")
		name = strings.TrimPrefix(name, "-")
		if !isFlag || name == "" {
			problems = append(problems, fmt.Sprintf("unexpected argument %q: kvnode takes flags only", arg))
			continue
		}
		name, value, hasValue := strings.Cut(name, "=")
		switch name {
		case "help", "h":
			return nil, nil, ErrHelp
		case "version":
			return nil, nil, ErrVersion
		}
		i := slices.IndexFunc(settings, func(s setting) bool { return s.name == name })
		if name == configFlag {
			i = len(settings)
		}
		switch {
		case i < 0:
			problems = append(problems, fmt.Sprintf("unknown flag --%s%s", name, hint(name)))
			// Its value, if it has one, is not a stray argument too.
			if !hasValue && len(args) > 0 && !strings.HasPrefix(args[0], "-") {
				args = args[1:]
			}
			continue
		case hasValue:
		case i < len(settings) && settings[i].isSwitch:
			value = "true"
		case len(args) == 0 || strings.HasPrefix(args[0], "--"):
			problems = append(problems, fmt.Sprintf("--%s needs a value", name))
			continue
		default:
			value, args = args[0], args[1:]
		}
		given[name] = value
	}
	return given, problems, nil
}

// strayVariables reports variables that look like one of ours written wrongly. Others of
// our form are not ours: Kubernetes makes some.
func strayVariables(names []string) (problems Problems) {
	for _, name := range names {
		rest, ours := strings.CutPrefix(name, envPrefix)
		if !ours || name == fileEnv || slices.ContainsFunc(settings, func(s setting) bool { return s.envName() == name }) {
			continue
		}
		for _, s := range settings {
			known := strings.TrimPrefix(s.envName(), envPrefix)
			// A short name is soon like another one.
			if spelling.Slips(rest, known) <= min(2, len(known)/4) {
				problems = append(problems, fmt.Sprintf("unknown variable %s; did you mean %s?", name, s.envName()))
				break
			}
		}
	}
	return problems
}

// hint names the flag that was probably meant.
func hint(name string) string {
	names := make([]string, len(settings))
	for i, s := range settings {
		names[i] = s.name
	}
	if near := spelling.Nearest(name, names); len(near) > 0 {
		return "; did you mean --" + near[0] + "?"
	}
	return ""
}
