package templates

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"
	"gopkg.in/yaml.v3"

	"muster/kvserver/test/support/randomtest"
)

// unusualText returns printable text in which the characters that mean something to a
// shell, systemd, YAML or HTML are frequent.
func unusualText(r *rand.Rand, letters string) string {
	pieces := []string{"$", "$$", "$(HOME)", "${HOME}", "$HOME", "%", "%%", "%n", "%h", "`id`", "$(id)", `\`, `\n`, `\x41`, `"`, `'`, " ", "  ", ";", "#", ": ", " #", "&amp;", "<b>", "{{.}}", "*", "~", "-", "=", ",", "!", "|", "true"}
	var b strings.Builder
	for range r.IntN(8) {
		if r.IntN(3) == 0 {
			b.WriteByte(letters[r.IntN(len(letters))])
		} else {
			b.WriteString(pieces[r.IntN(len(pieces))])
		}
	}
	return b.String()
}

// TestUserText puts unusual text into every file that has values of an inventory, and
// reads it back as the program that reads the file.
func TestUserText(t *testing.T) {
	r := randomtest.New(t)
	var printable strings.Builder
	for c := byte(' '); c <= '~'; c++ {
		printable.WriteByte(c)
	}
	for range 300 {
		var args []Argument
		var want []string
		for range 1 + r.IntN(5) {
			a := Argument{Flag: "flag", Value: unusualText(r, printable.String()), Joined: true}
			args, want = append(args, a), append(want, "--flag="+a.Value)
		}
		unit := exampleUnit()
		unit.Args = args
		sameWords(t, want, unit.Render, ReadUnit)
		sameWords(t, want, (EtcdPod{Args: args}).Render, ReadPod)
		for _, version := range []string{"v1beta4", "v1beta3"} {
			sameInKubeadm(t, args[0].Value, version)
		}
		sameOnPage(t, unusualText(r, "äß€"+printable.String()))
	}
}

func sameWords(t *testing.T, want []string, render func() ([]byte, error), read func(string) ([]string, []Setting, error)) {
	t.Helper()
	text, err := render()
	if err != nil {
		t.Fatal(err)
	}
	got, _, err := read(string(text))
	if err != nil || len(got) == 0 || !slices.Equal(got[1:], want) {
		t.Errorf("wrote %q, read %q, error %v:\n%s", want, got, err, text)
	}
}

// sameInKubeadm follows a value through the configuration of kubeadm, which copies it into
// the manifest, and through the kubelet.
func sameInKubeadm(t *testing.T, value, version string) {
	t.Helper()
	text, err := KubeadmConfig{APIVersion: version, Local: &KubeadmLocalEtcd{Args: []Argument{{Flag: "flag", Value: value}}}}.Render()
	if err != nil {
		t.Fatal(err)
	}
	var config struct {
		Etcd struct {
			Local struct {
				ExtraArgs any `yaml:"extraArgs"`
			}
		}
	}
	if err := yaml.Unmarshal(text, &config); err != nil {
		t.Fatalf("%v:\n%s", err, text)
	}
	var copied string
	switch args := config.Etcd.Local.ExtraArgs.(type) {
	case []any:
		copied, _ = args[0].(map[string]any)["value"].(string)
	case map[string]any:
		copied, _ = args["flag"].(string)
	}
	if got := containerVariables(copied); got != value {
		t.Errorf("%s: %q is read as %q", version, value, got)
	}
}

func sameOnPage(t *testing.T, value string) {
	t.Helper()
	text, err := StatusPage{Cluster: "prod", Problems: []string{value}}.Render()
	if err != nil {
		t.Fatal(err)
	}
	page, err := html.Parse(strings.NewReader(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	for n := range page.Descendants() {
		if n.Type == html.TextNode && n.Data == value {
			return
		}
	}
	if value != "" {
		t.Errorf("the page does not show %q", value)
	}
}
