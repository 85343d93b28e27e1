package templates

import (
	"fmt"
	"path"
	"strings"
	"text/template"
)

// MusterdUnit is the systemd unit of the server on one host.
type MusterdUnit struct {
	Cluster string // its name, for people
	Binary  string // absolute path of the server
	User    string
	Group   string
	DataDir string // absolute path; the one place the server can write to
	Config  string // absolute path of the directory that it reads
	// Environment is the path of a file that need not be there.
	Environment string
	Args        []Argument
	// Variables are further ones of the environment. Their values need no quotes.
	Variables map[string]string
	// Writes are further directories that the server writes to. They need not exist.
	Writes []string
	// Guard is the path of a symbolic link. The server does not start while that exists and leads
	// nowhere. Empty for none.
	Guard     string
	Resources Resources
}

// Argument is one flag of the server.
type Argument struct {
	Flag  string // without dashes
	Value string // empty for a switch such as client-cert-auth
	// Joined writes --flag=value, which is the only form a boolean with a
	// value can take. Otherwise a space stands between the two, the form
	// people search a process list for.
	Joined bool
}

// Render returns the text of the unit.
func (u MusterdUnit) Render() ([]byte, error) {
	return render("musterd.service.tmpl", template.FuncMap{"argument": quoteArgument, "resources": u.Resources.directives}, u)
}

// StateDirectory is the data directory relative to /var/lib, where systemd
// can keep it for the service, or "" when it is elsewhere.
func (u MusterdUnit) StateDirectory() string {
	rest, ok := strings.CutPrefix(path.Clean(u.DataDir), "/var/lib/")
	if !ok {
		return ""
	}
	return rest
}

// Words returns the argument as the words of a command line.
func (a Argument) Words() []string {
	flag := "--" + a.Flag
	switch {
	case a.Joined:
		return []string{flag + "=" + a.Value}
	case a.Value == "":
		return []string{flag}
	}
	return []string{flag, a.Value}
}

// plainCharacters need no quoting in a command line of systemd.
const plainCharacters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_=:/.,@[]+"

// quoteArgument writes an argument so that systemd reads the same words back:
// systemd.service(5) expands % and $ and splits at blanks, also in quotes of
// either kind. It refuses what a unit cannot hold.
func quoteArgument(a Argument) (string, error) {
	words := a.Words()
	for _, w := range words {
		if strings.ContainsFunc(w, func(r rune) bool { return r < ' ' || r > '~' }) {
			return "", fmt.Errorf("the flag %s contains a character that is not printable ASCII", a.Flag)
		}
	}
	return JoinCommand(words), nil
}

// JoinCommand writes words as a command line of a unit. SplitCommand is its inverse.
func JoinCommand(words []string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		quoted[i] = w
		if w == "" || strings.Trim(w, plainCharacters) != "" {
			quoted[i] = `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, `%`, `%%`, `$`, `$$`, "\n", `\n`).Replace(w) + `"`
		}
	}
	return strings.Join(quoted, " ")
}
