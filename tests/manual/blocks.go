package manual

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Block is the output of a command as a page shows it.
type Block struct {
	Name string
	Page string // relative to the root of the repository
	Text string
}

var (
	namedBlock = regexp.MustCompile("(?s)<!-- output: ([a-z0-9-]+) -->\n *```[a-z]*\n(.*?) *```")
	blockName  = regexp.MustCompile(`(?m)^ *<!-- *output\b`)
)

// Blocks returns the named blocks of all pages in docs.
func Blocks() ([]Block, error) {
	root, err := Root()
	if err != nil {
		return nil, err
	}
	repository := os.DirFS(root)
	var blocks []Block
	err = fs.WalkDir(repository, "docs", func(page string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.Name() == "adr" || entry.Name() == "examples" {
			return fs.SkipDir
		}
		if !strings.HasSuffix(page, ".md") {
			return nil
		}
		text, err := fs.ReadFile(repository, page)
		if err != nil {
			return err
		}
		found, err := blocksOf(page, string(text))
		blocks = append(blocks, found...)
		return err
	})
	return blocks, err
}

// blocksOf refuses a malformed name, because its block would look tested although it is not.
func blocksOf(page, text string) (blocks []Block, err error) {
	for _, match := range namedBlock.FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, Block{Name: match[1], Page: page, Text: match[2]})
	}
	if names := len(blockName.FindAllString(text, -1)); names != len(blocks) {
		return nil, fmt.Errorf("%s names %d blocks of output, but has %d; write <!-- output: some-name --> "+
			"on the line before each block, with only lowercase letters, digits and hyphens in the name", page, names, len(blocks))
	}
	return blocks, nil
}

// startDir is read before a test can change the working directory.
var startDir, startDirErr = os.Getwd()

// Root returns the root of the repository in which the test runs.
func Root() (string, error) {
	if startDirErr != nil {
		return "", startDirErr
	}
	for dir := startDir; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "docs", "start.md")); err == nil {
			return dir, nil
		}
	}
	return "", fmt.Errorf("found no manual above %s; run the test in a clone of the repository", startDir)
}
