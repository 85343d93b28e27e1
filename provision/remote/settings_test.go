package remote

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/provision/test/support/testenv"
)

// ssh logs in as the local user if none is configured. muster has another default, but
// uses the local user if the configuration names it.
func TestConfiguredUser(t *testing.T) {
	testenv.Need(t, "ssh") // for Match
	w := newWorkstation(t)
	local := w.dialer().config.localUser
	for _, test := range []struct{ config, user, want, port string }{
		{config: "", want: "somebody", port: "22"},
		{config: "Host host\n User " + local + "\n", want: local, port: "22"},
		{config: "Host host\n User alice\n", want: "alice", port: "22"},
		{config: "Host host\n User alice\n", user: "bob", want: "bob", port: "22"},
		{config: "Match user somebody\n Port 2222\nMatch user bob\n Port 2223\n", want: "somebody", port: "2222"},
		{config: "Match user somebody\n Port 2222\nMatch user bob\n Port 2223\n", user: "bob", want: "bob", port: "2223"},
	} {
		w.write("config", test.config)
		s, err := w.dialer().config.resolve(testContext(t), Target{Address: "host", User: test.user}, "somebody")
		if err != nil {
			t.Fatal(err)
		}
		if s.get("user") != test.want || s.get("port") != test.port {
			t.Errorf("%q and user %q: user %s, port %s, want %s and %s", test.config, test.user, s.get("user"), s.get("port"), test.want, test.port)
		}
	}
}

func TestNoConfigurationIsIgnored(t *testing.T) {
	testenv.Need(t, "ssh")
	w := newWorkstation(t)
	withoutSSH, target := w.dialer(), Target{Name: "controller-0", Address: "inner"}
	withoutSSH.config.program = ""
	route, err := withoutSSH.route(t.Context(), target)
	if err != nil || route[0].user != "root" || route[0].address() != "inner:22" || route[0].trust.userFiles[0] != w.sshDir+"/known_hosts" {
		t.Errorf("without ssh and without a file: %+v, %v", route, err)
	}
	w.write("config", "NoSuchOption yes\nProxyJump gate\n")
	for d, want := range map[*Dialer]string{withoutSSH: "ssh is not installed", w.dialer(): "nosuchoption"} {
		if _, err := d.route(t.Context(), target); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestSSHDir(t *testing.T) {
	with, without := filepath.Dir(newWorkstation(t).sshDir), t.TempDir()
	for want, homes := range map[string][]string{
		with + "/.ssh":    {without, with},
		without + "/.ssh": {"", without},
		"":                {"", ""},
	} {
		if got := sshDir(homes...); got != want {
			t.Errorf("%q: %q, want %q", homes, got, want)
		}
	}
}

// ssh finds ~ in the password database, and muster in $HOME.
func TestOwnHome(t *testing.T) {
	w := newWorkstation(t)
	config := w.dialer().config
	config.passwdHome = t.TempDir()
	only := filepath.Join(config.passwdHome, "keys")
	if err := os.WriteFile(only, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	got := config.ownHome([]string{config.passwdHome + "/.ssh/known_hosts", only, "/etc/hosts"})
	want := []string{filepath.Join(w.sshDir, "known_hosts"), only, "/etc/hosts"}
	if strings.Join(got, " ") != strings.Join(want, " ") {
		t.Errorf("files %q, want %q", got, want)
	}
}

func TestKnownHostsFilesOfEachOpenSSH(t *testing.T) {
	for text, want := range map[string]string{
		"/home/a b/.ssh/known_hosts /etc/hosts2": "/home/a b/.ssh/known_hosts|/etc/hosts2",
		"~/.ssh/known_hosts ~/.ssh/known_hosts2": "/home/a b/.ssh/known_hosts|/home/a b/.ssh/known_hosts2",
		"none":                                   "none",
	} {
		if got := strings.Join(splitFiles(text, "/home/a b"), "|"); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// OpenSSH 8.0 prints paths as they are written, and has two settings for questions.
func TestSettingsOfOldOpenSSH(t *testing.T) {
	w := newWorkstation(t)
	d := w.dialer()
	me := d.config.localUser
	d.config.program = filepath.Join(t.TempDir(), "ssh")
	printed := `user root
hostname host
port 22
challengeresponseauthentication yes
kbdinteractiveauthentication no
identityfile ~` + me + `/key
userknownhostsfile /first ~` + me + `/second
`
	if err := os.WriteFile(d.config.program, []byte("#!/bin/sh\ncat <<'END'\n"+printed+"END\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	h, s, err := d.hop(testContext(t), Target{Address: "host", User: "root"}, "root")
	if err != nil {
		t.Fatal(err)
	}
	if files := h.trust.userFiles; len(files) != 2 || !filepath.IsAbs(files[1]) || !filepath.IsAbs(h.identityFiles[0]) {
		t.Errorf("known hosts are in %q, and keys in %q", files, h.identityFiles)
	}
	if !s.is("kbdinteractiveauthentication", "yes") {
		t.Error("ssh would ask for a code, and muster does not")
	}
}

// OpenSSH 10.3 takes several files for RevokedHostKeys.
func TestSeveralFilesOfRevokedKeys(t *testing.T) {
	d := newWorkstation(t).dialer()
	d.config.program = filepath.Join(t.TempDir(), "ssh")
	const printed = "user root\nhostname host\nport 22\nrevokedhostkeys /first /with space/%h\n"
	if err := os.WriteFile(d.config.program, []byte("#!/bin/sh\ncat <<'END'\n"+printed+"END\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	h, _, err := d.hop(testContext(t), Target{Address: "host", User: "root"}, "root")
	if got := strings.Join(h.trust.revoked, "|"); err != nil || got != "/first|/with space/host" {
		t.Errorf("the files are %s (%v)", got, err)
	}
}
