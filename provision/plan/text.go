package plan

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/text"

	"muster/provision/base/plural"
)

// symbols begin the lines of a plan.
var symbols = map[Action]struct {
	sign  string
	color text.Color
}{
	Create: {"+", text.FgGreen}, Add: {"+", text.FgGreen}, Start: {"+", text.FgGreen},
	Update: {"~", text.FgYellow}, Restart: {"~", text.FgYellow}, Promote: {"~", text.FgYellow},
	Remove: {"-", text.FgRed}, Note: {"!", text.FgCyan},
}

// WriteText writes the plan for people. Hosts that change in the same way
// share one list.
func (p *Plan) WriteText(w io.Writer, colors bool) error {
	var b strings.Builder
	p.section(&b, "workstation", colors, func(c Change) bool { return c.Host == "" && c.Kind != Member && c.Kind != ConfigMap })
	var lists []string
	sharers := map[string][]string{}
	for _, host := range p.Hosts {
		var list strings.Builder
		for _, c := range p.Of(host) {
			c.write(&list, colors)
		}
		if list.Len() == 0 {
			continue
		}
		if sharers[list.String()] == nil {
			lists = append(lists, list.String())
		}
		sharers[list.String()] = append(sharers[list.String()], host)
	}
	for _, list := range lists {
		fmt.Fprintf(&b, "%s\n%s", strings.Join(sharers[list], ", "), list)
	}
	p.section(&b, "members", colors, func(c Change) bool { return c.Kind == Member })
	p.section(&b, "kubernetes", colors, func(c Change) bool { return c.Kind == ConfigMap })
	p.writeListeners(&b)
	_, err := io.WriteString(w, b.String())
	return err
}

func (p *Plan) writeListeners(b *strings.Builder) {
	short := strings.NewReplacer("https://0.0.0.0:", "all interfaces, port ", "http://0.0.0.0:", "all interfaces, port ", "https://", "", "http://", "")
	for i, l := range p.Listeners {
		if i == 0 {
			b.WriteString("the members will listen\n")
		}
		b.WriteString(short.Replace(fmt.Sprintf("  %s: for peers on %s; for clients on %s; for metrics on %s\n",
			l.Host, l.Peer, strings.Join(l.Clients, " and "), strings.Join(l.Metrics, " and "))))
	}
}

func (p *Plan) section(b *strings.Builder, title string, colors bool, of func(Change) bool) {
	if !slices.ContainsFunc(p.Changes, of) {
		return
	}
	fmt.Fprintln(b, title)
	for _, c := range p.Changes {
		if of(c) {
			c.write(b, colors)
		}
	}
}

func (c Change) write(b *strings.Builder, colors bool) {
	s := symbols[c.Action]
	begin, end := "", ""
	if colors {
		begin, end = s.color.EscapeSeq(), text.Reset.EscapeSeq()
	}
	fmt.Fprintf(b, "  %s%s %-8s%s %-12s %s\n", begin, s.sign, c.Action, end, c.Kind, c.Name)
	for _, d := range c.Details {
		fmt.Fprintf(b, "      %s\n", inInventoryTerms(readable(d)))
	}
}

// Summary counts the changes in one line.
func (p *Plan) Summary() string {
	if p.Empty() {
		return "nothing to do"
	}
	hosts, restarts := map[string]bool{}, 0
	for _, c := range p.Changes {
		if c.Host != "" && c.Action != Note {
			hosts[c.Host] = true
		}
		if c.Action == Restart {
			restarts++
		}
	}
	summary := fmt.Sprintf("%s on %s", plural.Of(p.Len(), "change"), plural.Of(len(hosts), "host"))
	if restarts > 0 {
		summary += ", " + plural.Of(restarts, "restart")
	}
	return summary
}

func (c Change) sentence() string {
	text := fmt.Sprintf("%s %s %s", c.Action, c.Kind, c.Name)
	if len(c.Details) > 0 {
		details := make([]string, len(c.Details))
		for i, d := range c.Details {
			details[i] = readable(d)
		}
		text += " (" + strings.Join(details, "; ") + ")"
	}
	return text
}

// wording is how people read the details that begin like this. The fingerprint
// of a plan and its JSON form have the details as they are: do not change those.
var wording = [][2]string{
	{"a new one replaces the one until ", "a new certificate replaces the one that expires on "},
	{"a new one", "a new certificate"},
	{"certificate and key do not belong together", "the certificate and the key do not match"},
	{"it cannot be read", "the current file cannot be parsed"},
	{"it exists and is not muster's; it is left alone", "it exists and was not created by muster; it is not changed"},
	{"it joins the cluster that runs", "it joins the running cluster"},
	{"only its comments or its layout differ", "only comments or formatting differ"},
	{"the kubelet runs another manifest than muster's", "the kubelet does not run the manifest that muster installed"},
	{"its content is kept as ", "the data is moved to "},
	{"with the IDs of the cluster and the member", "with the cluster ID and the member ID"},
	{"without the IDs of the member that is replaced", "without the IDs of the replaced member"},
}

func readable(detail string) string {
	for _, w := range wording {
		if rest, ok := strings.CutPrefix(detail, w[0]); ok {
			return w[1] + rest
		}
	}
	return detail
}
