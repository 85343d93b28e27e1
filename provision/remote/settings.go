package remote

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/provision/hint"
	"muster/templates/shellword"
)

// settings are the SSH configuration of one host: the values of each keyword, in
// the form of "ssh -G". Keywords are in lower case.
type settings map[string][]string

func (s settings) get(keyword string) string {
	if values := s[keyword]; len(values) > 0 {
		return values[0]
	}
	return ""
}

func (s settings) is(keyword string, values ...string) bool {
	return slices.Contains(values, strings.ToLower(s.get(keyword)))
}

// sshDir returns the directory .ssh of the first home directory that has one; without
// any, that of the first.
func sshDir(homes ...string) string {
	homes = slices.DeleteFunc(homes, func(home string) bool { return home == "" })
	for _, home := range homes {
		if dir := filepath.Join(home, ".ssh"); exists(dir) {
			return dir
		}
	}
	if len(homes) == 0 {
		return ""
	}
	return filepath.Join(homes[0], ".ssh")
}

// systemConfig is the configuration that ssh reads after the user's own.
const systemConfig = "/etc/ssh/ssh_config"

// clientConfig is the SSH configuration of the workstation. The program ssh evaluates it.
type clientConfig struct {
	home   string // what ~ means
	sshDir string
	files  []string
	// program is the path of ssh, empty if it is missing.
	program string
	// passwdHome is what ~ means for ssh, which ignores $HOME.
	passwdHome string
	localUser  string
}

func readClientConfig(opts Options) clientConfig {
	c := clientConfig{sshDir: opts.SSHDir, home: filepath.Dir(opts.SSHDir), files: opts.ConfigFiles}
	c.localUser, c.passwdHome = account()
	c.program, _ = exec.LookPath("ssh") // empty if it is missing
	return c
}

// account returns the name and the home directory in the password database; empty if
// they are unknown.
func account() (name, home string) {
	me, err := user.Current()
	if err != nil {
		return "", ""
	}
	return me.Username, me.HomeDir
}

// resolve returns the settings of a host. The user and the port are those of the
// inventory, or empty; without them, the settings have those of the configuration.
func (c clientConfig) resolve(ctx context.Context, t Target, defaultUser string) (settings, error) {
	cause, fix := errors.New("ssh is not installed"), "install it (openssh-client on Debian, openssh-clients on RHEL)"
	if c.program != "" {
		s, err := c.ask(ctx, t, defaultUser)
		if err == nil || ctx.Err() != nil {
			return s, err
		}
		if !strings.Contains(err.Error(), "No user exists for uid") { // as in a container, where ssh does not run at all
			return nil, hint.Add(err, "correct the configuration until ssh -G "+shellword.Quote(t.Address)+" works")
		}
		cause, fix = err, "add your user to /etc/passwd"
	}
	// A file that is ignored may name a bastion, or another machine.
	if i := slices.IndexFunc(c.files, func(file string) bool { return file != systemConfig && exists(file) }); i >= 0 {
		return nil, hint.Add(fmt.Errorf("%s cannot be evaluated: %w", c.files[i], cause), fix)
	}
	return c.standard(t, defaultUser), nil
}

// ask has ssh evaluate its configuration. ssh logs in as the local user when
// no user is configured, but muster's default is another one, and settings may
// depend on the user.
func (c clientConfig) ask(ctx context.Context, t Target, defaultUser string) (settings, error) {
	s, err := c.run(ctx, t, "")
	if err != nil || t.User != "" || s.get("user") == defaultUser {
		return s, err
	}
	if c.localUser != "" && s.get("user") != c.localUser {
		return s, nil
	}
	const nobody = "no-user-is-configured"
	if other, err := c.run(ctx, t, "Host *\n  User "+nobody+"\n"); err == nil && other.get("user") != nobody {
		return s, nil
	}
	t.User = defaultUser
	return c.run(ctx, t, "")
}

// fileArguments make ssh read the files, and more configuration after them.
func (c clientConfig) fileArguments(more string) (args []string, remove func(), err error) {
	remove = func() {}
	var present []string
	for _, file := range c.files {
		if _, err := os.Stat(file); err == nil {
			present = append(present, file)
		}
	}
	standard := slices.Equal(c.files, []string{filepath.Join(c.passwdHome, ".ssh", "config"), systemConfig})
	switch {
	case more == "" && standard:
	case more == "" && len(present) == 0:
		args = append(args, "-F", os.DevNull)
	case more == "" && len(present) == 1:
		args = append(args, "-F", present[0])
	default:
		file, err := includeAll(present, more)
		if err != nil {
			return nil, nil, err
		}
		args, remove = append(args, "-F", file), func() { _ = os.Remove(file) }
	}
	return args, remove, nil
}

// run runs "ssh -G". More is configuration that follows the files.
func (c clientConfig) run(ctx context.Context, t Target, more string) (settings, error) {
	files, remove, err := c.fileArguments(more)
	if err != nil {
		return nil, err
	}
	defer remove()
	args := append([]string{"-G"}, files...)
	if t.Port != 0 {
		args = append(args, "-p", strconv.Itoa(t.Port))
	}
	if t.User != "" {
		args = append(args, "-l", t.User)
	}
	cmd := exec.CommandContext(ctx, c.program, append(args, "--", t.Address)...)
	cmd.WaitDelay = time.Second // a command of "Match exec" may keep the output open
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s -G %s: %w: %s", c.program, t.Address, err, strings.ReplaceAll(lastLines(stderr.String(), 2), "\n", "; "))
	}
	s := settings{}
	for line := range strings.Lines(string(out)) {
		keyword, value, _ := strings.Cut(strings.TrimRight(line, "\r\n"), " ")
		s[strings.ToLower(keyword)] = append(s[strings.ToLower(keyword)], value)
	}
	if s.get("hostname") == "" {
		return nil, fmt.Errorf("%s -G %s prints no hostname", c.program, t.Address)
	}
	for _, keyword := range []string{"userknownhostsfile", "globalknownhostsfile"} {
		s[keyword] = c.ownHome(splitFiles(s.get(keyword), cmp.Or(c.passwdHome, c.home)))
	}
	if s.is("challengeresponseauthentication", "yes") { // before OpenSSH 8.7 it is a setting of its own, which overrides the other one
		s["kbdinteractiveauthentication"] = []string{"yes"}
	}
	return s, nil
}

// includeAll writes a configuration that has all files, and more after them.
func includeAll(files []string, more string) (string, error) {
	var text strings.Builder
	escape := strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`, `"`, `\"`)
	for _, file := range files {
		fmt.Fprintf(&text, "Include \"%s\"\n", escape.Replace(file))
	}
	text.WriteString(more)
	f, err := os.CreateTemp("", "muster-ssh-config-*")
	if err != nil {
		return "", err
	}
	_, err = f.WriteString(text.String())
	return f.Name(), errors.Join(err, f.Close())
}

// splitFiles splits absolute paths, which ssh prints without quotes. OpenSSH before 8.4 prints ~ for the home directory.
func splitFiles(text, home string) []string {
	var files []string
	for _, word := range strings.Split(text, " ") {
		if word = expandTilde(word, home); filepath.IsAbs(word) || len(files) == 0 || strings.EqualFold(word, "none") {
			files = append(files, word)
		} else {
			files[len(files)-1] += " " + word
		}
	}
	return files
}

// expandTilde replaces ~/ and ~USER/ at the beginning of a path.
func expandTilde(path, home string) string {
	first, rest, isPath := strings.Cut(path, "/")
	name, isHome := strings.CutPrefix(first, "~")
	if !isPath || !isHome {
		return path
	}
	if name != "" {
		owner, err := user.Lookup(name)
		if err != nil {
			return path
		}
		home = owner.HomeDir
	}
	return filepath.Join(home, rest)
}

// ownHome replaces the home directory that ssh uses by muster's, which is $HOME,
// unless the file exists only in the home directory of passwd.
func (c clientConfig) ownHome(files []string) []string {
	if c.passwdHome == c.home || c.passwdHome == "" {
		return files
	}
	for i, file := range files {
		rest, ok := strings.CutPrefix(file, c.passwdHome+"/")
		if !ok {
			continue
		}
		if own := filepath.Join(c.home, rest); exists(own) || !exists(file) || strings.HasPrefix(rest, ".ssh/known_hosts") {
			files[i] = own
		}
	}
	return files
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

// standard returns the settings that ssh has without a configuration.
func (c clientConfig) standard(t Target, defaultUser string) settings {
	s := settings{
		"hostname":             {strings.ToLower(t.Address)},
		"user":                 {cmp.Or(t.User, defaultUser)},
		"port":                 {strconv.Itoa(cmp.Or(t.Port, defaultPort))},
		"userknownhostsfile":   {filepath.Join(c.sshDir, "known_hosts"), filepath.Join(c.sshDir, "known_hosts2")},
		"globalknownhostsfile": {"/etc/ssh/ssh_known_hosts", "/etc/ssh/ssh_known_hosts2"},
	}
	for _, name := range defaultIdentities {
		s["identityfile"] = append(s["identityfile"], filepath.Join(c.sshDir, name))
	}
	return s
}
