package lab

import (
	"flag"
	"fmt"
	"html"
	"os"
	"regexp"
	"strings"
	"testing"

	"muster/kvserver/test/support/manual"
)

var picture = flag.String("lab.picture", "", "file into which TestPicture draws a terminal")

const pictureColumns = 84

// TestPicture draws the picture of the README.
func TestPicture(t *testing.T) {
	if *picture == "" {
		t.Skip("make picture runs it")
	}
	r := newReader(t, 10, 11, 12)
	r.Must(`muster init root@10.240.0.1{0,1,2}
echo 'ignoreWarnings: [no-remote-backup, ca-key-copy, no-renewal, no-alerts]' >>muster.yaml`)
	screen := ""
	for _, command := range []string{"muster apply", "muster status"} {
		output := r.Must(`TERM=xterm script -qe -E never -c "stty cols $2 rows 99; $1" /dev/null <<<y`, command, fmt.Sprint(pictureColumns))
		output = strings.NewReplacer(r.Dir, "/srv/etcd", yesOrNo, yesOrNo+"y\n").Replace(output)
		screen += "\x1b[1m$ " + command + "\x1b[0m\n" + output + "\n"
	}
	if !strings.Contains(screen, "prod is healthy") || strings.Contains(screen, "warning") {
		t.Fatalf("the cluster is not healthy; use an idle machine:\n%s", screen)
	}
	if err := os.WriteFile(*picture, []byte(drawTerminal(screen)), 0o644); err != nil {
		t.Fatal(err)
	}
}

var (
	// style is an escape sequence for a color. It becomes a styleMark, which OnScreen leaves alone.
	style     = regexp.MustCompile(`\x1b\[(?:[01];)?(\d*)m`)
	styleMark = regexp.MustCompile(`\x00(\d*)\x00([^\x00]*)`)
)

// drawTerminal returns an SVG image of what stays on a terminal.
func drawTerminal(output string) string {
	const margin, lineHeight, columnWidth = 16, 19, 8.5
	lines := strings.Split(strings.TrimRight(manual.OnScreen(style.ReplaceAllString(output, "\x00$1\x00")), "\n"), "\n")
	var svg strings.Builder
	fmt.Fprintf(&svg, `<svg xmlns="http://www.w3.org/2000/svg" width="%.0f" height="%d">
<style>text { font: 14px ui-monospace, Menlo, Consolas, "DejaVu Sans Mono", monospace; fill: #d0d7de; white-space: pre }
.s1 { fill: #fff; font-weight: bold } .s2 { fill: #8b949e } .s31 { fill: #ff7b72 } .s32 { fill: #7ee787 } .s33 { fill: #e3b341 }</style>
<rect width="100%%" height="100%%" rx="8" fill="#161b22"/>
`, pictureColumns*columnWidth+2*margin, len(lines)*lineHeight+2*margin)
	for i, line := range lines {
		text := styleMark.ReplaceAllString(html.EscapeString(line), `<tspan class="s$1">$2</tspan>`)
		fmt.Fprintf(&svg, `<text x="%d" y="%d" xml:space="preserve">%s</text>`+"\n", margin, margin+(i+1)*lineHeight-5, text)
	}
	return svg.String() + "</svg>\n"
}
