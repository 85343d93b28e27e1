// Package manual runs the examples of a page, and compares their output. It imports only the standard
// library, because the module for Kubernetes has it as a symbolic link.
package manual

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Page is a file in Markdown.
type Page struct {
	Blocks []*Block

	t          testing.TB
	path, text string
}

// Comment is the Language of a line <!-- TEXT -->.
const Comment = "comment"

// Block is the text between two fences, or a comment.
type Block struct {
	Language, Text string
	// Section is the last heading of the first two levels, and Heading the last one of any level.
	Section, Heading string

	from, to int // of Text in the page
}

var element = regexp.MustCompile("(?m)^(#+) (.+)$|^<!-- (.*) -->$|^ *```(.*)\n((?s:.*?))^ *```$")

// Read fails the test for a page without blocks.
func Read(t testing.TB, path string) *Page {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	const level, title, comment, language, content = 1, 2, 3, 4, 5
	p := &Page{t: t, path: path, text: string(text)}
	var section, heading string
	for _, at := range element.FindAllStringSubmatchIndex(p.text, -1) {
		group := func(n int) string { return p.text[at[2*n]:at[2*n+1]] }
		add := func(language string, n int) {
			p.Blocks = append(p.Blocks, &Block{language, group(n), section, heading, at[2*n], at[2*n+1]})
		}
		switch {
		case at[2*comment] >= 0:
			add(Comment, comment)
		case at[2*content] >= 0:
			add(group(language), content)
		case len(group(level)) <= 2:
			section, heading = group(title), group(title)
		default:
			heading = group(title)
		}
	}
	if len(p.Blocks) == 0 {
		t.Fatalf("%s has no example", path)
	}
	return p
}

// Below returns the first block of a language below a heading.
func (p *Page) Below(heading, language string) string {
	p.t.Helper()
	return p.first(language, "below "+heading, func(b *Block) bool { return b.Section == heading || b.Heading == heading })
}

// File returns the first block of a language that begins with a text.
func (p *Page) File(language, start string) string {
	p.t.Helper()
	return p.first(language, "that begins with "+start, func(b *Block) bool { return strings.HasPrefix(b.Text, start) })
}

func (p *Page) first(language, which string, fits func(*Block) bool) string {
	p.t.Helper()
	i := slices.IndexFunc(p.Blocks, func(b *Block) bool { return b.Language == language && fits(b) })
	if i < 0 {
		p.t.Fatalf("%s has no %s block %s", p.path, language, which)
	}
	return p.Blocks[i].Text
}

// Save writes the page with the present texts of its blocks.
func (p *Page) Save() {
	p.t.Helper()
	text := p.text
	for _, b := range slices.Backward(p.Blocks) {
		text = text[:b.from] + b.Text + text[b.to:]
	}
	if err := os.WriteFile(p.path, []byte(text), 0o644); err != nil {
		p.t.Fatal(err)
	}
}

var prompt = regexp.MustCompile(`^([a-z-]*)\$ (.*)`)

// Steps returns the commands of a console block.
func (b *Block) Steps() (steps []Step) {
	for line := range strings.Lines(b.Text) {
		if found := prompt.FindStringSubmatch(line); found != nil {
			steps = append(steps, Step{Who: found[1], Command: found[2]})
		} else if len(steps) > 0 {
			steps[len(steps)-1].Output += line
		}
	}
	return steps
}
