package main

import (
	"bufio"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"time"
)

// finding is what a run of go test -json has said, up to its first red test.
type finding struct {
	test  string // the first red one; of one whose process died, the latest begun
	late  bool   // it ran out of time
	begun int
	tail  string // the last lines before the end

	over bool
}

func (f *finding) red() bool { return f.over }

// event is one line of go test -json.
type event struct {
	Action  string
	Package string
	Test    string
	Output  string
	Elapsed float64 // in seconds
}

// tailLines is how much output is kept for whoever wants to know why.
const tailLines = 40

// read reads until the first red test or the end, and adds the tests that pass to passed.
func read(in io.Reader, passed durations) finding {
	var f finding
	var running, lines []string
	r := bufio.NewReaderSize(in, 1<<20)
	for !f.over {
		line, err := r.ReadBytes('\n')
		var e event
		switch {
		case len(line) == 0:
		case json.Unmarshal(line, &e) != nil: // the go command itself speaks
			lines = append(lines, string(line))
		default:
			if e.Output != "" {
				lines = append(lines, e.Output)
			}
			if e.Action == "pass" && e.Test != "" && !strings.Contains(e.Test, "/") {
				passed[e.Test] = time.Duration(e.Elapsed * float64(time.Second))
			}
			running = f.take(e, running)
		}
		lines = lines[max(0, len(lines)-tailLines):]
		if err != nil {
			break
		}
	}
	f.tail = strings.Join(lines, "")
	return f
}

// take notes an event and returns the tests that run now.
func (f *finding) take(e event, running []string) []string {
	switch e.Action {
	case "run":
		f.begun++
		return append(running, e.Test)
	case "output":
		f.late = f.late || strings.HasPrefix(e.Output, "panic: test timed out")
	case "pass", "skip":
		return slices.DeleteFunc(running, func(t string) bool { return t == e.Test })
	case "fail":
		f.over = true
		switch {
		case e.Test != "":
			f.test = e.Test
		case len(running) > 0:
			f.test = running[len(running)-1] + " (the process died)"
		default:
			f.test = e.Package + " (no test)"
		}
	}
	return running
}
