// Package cmdenv provides the environment in which a command runs.
//
// [Env.Bind] defines the global flags. Before a command runs, [Env.Prepare] combines them with
// environment variables and the context file, and loads the credentials. The command then opens a
// client for keys, or takes a route for an administrative call.
//
// An [Env] has no state or behavior of any command. Code that only prints takes an [output.Printer]
// instead, and code that several command groups need belongs under ../shared.
package cmdenv
