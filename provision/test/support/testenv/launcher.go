package testenv

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// BuildLauncher builds a program of about 1 MiB that runs program in its place. A test installs the
// launcher on simulated hosts, and muster does not read, hash and upload 30 MiB in every operation.
// The program gets the variables, each NAME=VALUE, in addition to its environment.
func BuildLauncher(output, program string, variables ...string) error {
	return goBuild("", output, "muster/provision/test/support/testenv/testdata/launcher",
		"-X 'main.program="+program+"' -X 'main.variables="+strings.Join(variables, " ")+"'")
}

// Thrifty has the variables that save processor time when dozens of programs share a machine.
const Thrifty = "GOMAXPROCS=1 GOGC=400"

// BuildLaunchers returns a directory with launchers of musterd and musterctl.
func BuildLaunchers() (dir string, err error) {
	for _, name := range []string{"musterd", "musterctl"} {
		program, err := Build(name)
		if err != nil {
			return "", err
		}
		launcher, err := cached(filepath.Join("launchers", name), func(output string) error { return BuildLauncher(output, program, Thrifty) })
		if err != nil {
			return "", err
		}
		dir = filepath.Dir(launcher)
	}
	return dir, nil
}

// Launchers is BuildLaunchers for a test, which is skipped with -short.
func Launchers(t testing.TB) string {
	t.Helper()
	Slow(t)
	dir, err := BuildLaunchers()
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// EtcdLauncher returns a launcher of etcd that has a version, in its build information and in the
// output of --version.
func EtcdLauncher(t testing.TB, version string) string {
	t.Helper()
	etcd := Program(t, "etcd")
	launcher, err := cached(filepath.Join("etcd-"+version, "etcd"), func(output string) error {
		dir := t.TempDir()
		for name, text := range etcdLauncherSource(version) {
			path := filepath.Join(dir, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				return err
			}
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				return err
			}
		}
		return goBuild(filepath.Join(dir, "server"), output, ".", "-X 'main.etcd="+etcd+"'")
	})
	if err != nil {
		t.Fatal(err)
	}
	return launcher
}

// etcdLauncherSource maps file names to their content. As in the builds of etcd's makers, the
// packages of its repository replace those that go.mod names.
func etcdLauncherSource(version string) map[string]string {
	return map[string]string{
		"server/go.mod":          "module go.etcd.io/etcd/server/v3\ngo 1.25\nrequire go.etcd.io/etcd/api/v3 v" + version + "\nreplace go.etcd.io/etcd/api/v3 => ../api\n",
		"api/go.mod":             "module go.etcd.io/etcd/api/v3\ngo 1.25\n",
		"api/version/version.go": "package version\n\nvar Version = \"" + version + "\"\n",
		"server/main.go": `package main

import (
	"os"
	"syscall"

	"go.etcd.io/etcd/api/v3/version"
)

var etcd string

func main() {
	if len(os.Args) > 1 && os.Args[1] == "--version" {
		os.Stdout.WriteString("etcd Version: " + version.Version + "\n")
		return
	}
	for i, arg := range os.Args { // the real etcd is newer than some of the versions
		if arg == "--experimental-initial-corrupt-check=true" && version.Version < "3.6" {
			os.Args[i] = "--feature-gates=InitialCorruptCheck=true"
		}
		if arg == "--experimental-watch-progress-notify-interval=5s" && version.Version < "3.6" {
			os.Args[i] = "--watch-progress-notify-interval=5s"
		}
	}
	panic(syscall.Exec(etcd, os.Args, append(os.Environ(), "` + strings.ReplaceAll(Thrifty, " ", `", "`) + `")))
}
`,
	}
}
