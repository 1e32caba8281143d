package contextfile

import (
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
)

// Change applies a change to the context file. That it cannot be written
// does not undo what was done to the cluster, so it is only noted, and ok is false.
func Change(env *cmdenv.Env, change func(*config.File) bool) (changed, ok bool) {
	path, err := config.Path(env.Getenv)
	if err == nil {
		err = config.Update(path, func(file *config.File) bool {
			changed = change(file)
			return changed
		})
	}
	if err != nil {
		env.Out.Note("warning: the context file was not changed: %v", err)
		return false, false
	}
	return changed, true
}

// Set adds or replaces a context.
func Set(file *config.File, name string, c config.Context) {
	if file.Contexts == nil {
		file.Contexts = map[string]config.Context{}
	}
	file.Contexts[name] = c
}
