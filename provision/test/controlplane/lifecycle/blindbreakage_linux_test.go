package lifecycle

import (
	"fmt"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"

	"muster/provision/internal/host/baseline"
	"muster/provision/test/support/testenv/realhost"
)

// breakage is one change of a machine, as scripts.
type breakage struct {
	title, do, undo string
	// names is what status has to say, and programs are those that can suffer.
	names    []string
	programs []string
	// item is what it changes.
	item baseline.Item
	// restarts reports that the harm comes by itself, at a moment that the test does not know.
	restarts bool
}

// causeBreakage makes a change that can be undone independently of an earlier one.
func (l *life) causeBreakage(m *realhost.Host, items []baseline.Item, earlier breakage) (b breakage) {
	for b.do == "" {
		b = l.drawBreakage(m, items, placeOf(earlier.item))
	}
	m.Must(b.do + "\nsystemctl daemon-reload")
	return b
}

// placeOf returns the path that a change of an item touches.
func placeOf(i baseline.Item) string {
	switch {
	case i.Kind == "address" || i.Kind == "route":
		return "network"
	case i.Kind != "flag":
		return i.Name
	case path.IsAbs(i.Owner):
		return i.Owner
	}
	return "/etc/systemd/system/" + i.Owner
}

func (b breakage) with(later breakage) breakage {
	b.title, b.undo = b.title+", and "+later.title, later.undo+"\n"+b.undo
	b.names, b.restarts = append(b.names, later.names...), b.restarts || later.restarts
	b.programs = slices.Compact(slices.Sorted(slices.Values(append(b.programs, later.programs...))))
	slices.Reverse(b.programs) // the member first
	return b
}

// drawBreakage spares the items that the test itself needs. The result has no script if a flag has an unexpected form,
// or if the item is in the place that is taken.
func (l *life) drawBreakage(m *realhost.Host, items []baseline.Item, taken string) (b breakage) {
	kinds := []string{"file", "file", "file", "file", "flag", "flag", "flag", "flag", "mount", "address", "route"}
	kind, how := kinds[l.random.IntN(len(kinds))], l.random.IntN(3)
	candidates := slices.DeleteFunc(slices.Clone(items), func(i baseline.Item) bool {
		forSSH := strings.Contains(i.Name, "eth0") || strings.HasSuffix(i.Name, " lo")
		shared := strings.HasPrefix(i.Name, kubernetesPrograms) || i.Name == backupDirectory || (kind == "mount" && i.Name != dataDisk)
		ofEarlierChange := strings.HasPrefix(i.Name, "blackhole") || strings.Contains(i.Name, "docker0") // a harmless one gets into the picture
		return strings.Replace(i.Kind, "program", "file", 1) != kind || forSSH || shared || ofEarlierChange || i.Owner == "kubelet.service"
	})
	if len(candidates) == 0 {
		l.fatalf("the picture of %s has no %s", m.Name, kind)
	}
	slices.SortFunc(candidates, func(a, b baseline.Item) int { return strings.Compare(a.Owner+a.Name, b.Owner+b.Name) })
	item := candidates[l.random.IntN(len(candidates))]
	if place := placeOf(item); taken != "" && (strings.HasPrefix(place, taken) || strings.HasPrefix(taken, place)) {
		return b
	}
	switch kind {
	case "file":
		b = breakFile(m, item.Name, how)
	case "flag":
		b = l.breakFlag(m, item, how)
	case "mount":
		b = breakMount(item.Name, how)
	default:
		b = breakNetwork(item, how)
	}
	b.item = item
	b.title = fmt.Sprintf("%s the %s %s %s", []string{"delete", "replace", "alter"}[how], kind, item.Name, item.Owner)
	b.restarts = b.restarts || strings.HasPrefix(item.Name, manifests) || (kind == "flag" && l.pods)
	for _, user := range items {
		program := memberProgram
		if strings.Contains(user.Owner, apiServer) {
			program = apiServer
		}
		reads := user == item || (kind == "file" && user.Name == item.Name)
		if reads && !slices.Contains(b.programs, program) {
			b.programs = append(b.programs, program)
		}
	}
	slices.Sort(b.programs)
	slices.Reverse(b.programs) // the member first
	return b
}

func breakFile(m *realhost.Host, name string, how int) breakage {
	const aside = `f=%s; kept=${f%%/*}/.kept-${f##*/}; `
	prefix := fmt.Sprintf(aside, name)
	b := breakage{names: []string{path.Base(name)}, undo: prefix + `rm -rf "$f"; mv -T "$kept" "$f"`}
	if _, err := m.Run("test -d " + name); err == nil {
		b.do = prefix + []string{`mv "$f" "$kept"`, `mv "$f" "$kept"; mkdir "$f"`, `stat -c %U "$f" >/root/owner; chown nobody "$f"`}[how]
		if how == 2 {
			b.undo = prefix + `chown "$(cat /root/owner)" "$f"`
		}
		return b
	}
	copied := `cp -a "$f" "$kept"; cp -a "$f" "$kept.new"; %s "$kept.new"; mv "$kept.new" "$f"`
	b.do = prefix + []string{`mv "$f" "$kept"`, fmt.Sprintf(copied, "echo something else >"), fmt.Sprintf(copied, "chmod 0")}[how]
	return b
}

func (l *life) breakFlag(m *realhost.Host, item baseline.Item, how int) breakage {
	file, pattern := item.Owner, `(?m)^(    - "?)`+item.Name+`(=[^"\n]*)?("?\n)`
	if !l.pods {
		file, pattern = "/etc/systemd/system/"+item.Owner, `(?m)^(  "?)`+item.Name+`([= ][^"\s\\]+)?("?)( \\)?$`
	}
	text := m.Must("cat " + file)
	changed := regexp.MustCompile(pattern).ReplaceAllString(text, []string{"$4", "${1}" + item.Name + "x$2$3$4", "${1}" + item.Name + "${2}1$3$4"}[how])
	if changed == text {
		return breakage{}
	}
	kept := "/root/kept-" + path.Base(file)
	m.Write("/root/changed", changed)
	return breakage{
		names: []string{item.Name}, undo: "mv " + kept + " " + file,
		do: fmt.Sprintf("cp -a %[1]s %[2]s; chmod --reference %[1]s /root/changed; mv /root/changed %[1]s", file, kept),
	}
}

func breakMount(point string, how int) breakage {
	const other = "/run/kept"
	b := []breakage{
		{do: "mkdir -p " + other + "; mount --bind $p " + other + "; umount -l $p", undo: "mount --bind " + other + " $p; umount " + other},
		{do: "mount -t tmpfs other $p", undo: "umount -l $p"},
		{do: "mount -o remount,bind,ro $p", undo: "mount -o remount,bind,rw $p"},
	}[how]
	return breakage{names: []string{point}, do: "p=" + point + "; " + b.do, undo: "p=" + point + "; " + b.undo}
}

func breakNetwork(item baseline.Item, how int) breakage {
	words := strings.Fields(item.Name)
	prefix, device := words[0], words[2]
	b := breakage{names: []string{prefix}, restarts: true}
	if item.Kind == "route" {
		b.do = []string{
			"ip route delete " + item.Name, "ip link add docker0 up type bridge; ip route replace " + prefix + " dev docker0", "ip route replace blackhole " + prefix,
		}[how]
		b.undo = "ip link delete docker0 || ip route delete blackhole " + prefix + " || true; ip route replace " + item.Name + " proto kernel"
		return b
	}
	address := netip.MustParsePrefix(prefix)
	octets := address.Addr().As16()
	octets[15] += 100
	alone := netip.PrefixFrom(address.Addr(), address.Addr().BitLen())
	other := []string{"", netip.PrefixFrom(netip.AddrFrom16(octets).Unmap(), address.Bits()).String(), alone.String()}[how]
	b.do, b.undo = "ip address delete "+prefix+" dev "+device, "ip address add "+prefix+" dev "+device
	if other != "" {
		b.do += "; ip address add " + other + " dev " + device
		b.undo = "ip address delete " + other + " dev " + device + "; " + b.undo
	}
	return b
}
