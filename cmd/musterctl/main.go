// Command musterctl is etcd's own command line, built from etcd's packages. With
// ETCDCTL_API=2 it speaks version 2 of etcd's API.
//
// It answers to four names. As etcdctl it is upstream's client, as etcdutl
// upstream's offline tool, and as sh a shell for the image that holds nothing
// else. As musterctl it is the client, and "musterctl utl"
// is the offline tool; "musterctl backup" saves a checked snapshot of the cluster
// into a directory, and "musterctl storage" makes data fit for an older etcd.
// "musterctl gateway" and "musterctl grpc-proxy" are etcd's proxies.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/etcdctl/v3/ctlv3"
	"go.etcd.io/etcd/pkg/v3/cobrautl"
	"go.etcd.io/etcd/server/v3/etcdmain"

	"muster/cmd/internal/flaghelp"
	"muster/cmd/musterctl/ctlv2"
	"muster/kvserver/hint"
	"muster/kvserver/report"
)

func main() {
	if filepath.Base(os.Args[0]) == "sh" {
		os.Exit(runShell(context.Background(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
	}
	if args, ok := offline(os.Args); ok {
		exitOn(checkSubcommand(newOfflineCommand(), args))
		os.Exit(runOffline(newOfflineCommand(), args))
	}
	for _, proxy := range []string{"gateway", "grpc-proxy"} {
		if args, ok := ownCommand(os.Args, proxy); ok {
			os.Args = append([]string{"etcd", proxy}, args...)
			etcdmain.Main(os.Args) // runs only the proxy, and exits when it fails
			return
		}
	}
	api := os.Getenv(apiVariable)
	if own := ownCommandFor(os.Args, api); own != nil {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
		flaghelp.BareSwitches(own)
		err := own.ExecuteContext(ctx)
		stop()
		exitOn(err)
		return
	}
	args, lenient, ok, err := v2CommandLine(api, os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(cobrautl.ExitError)
	}
	if ok {
		os.Exit(runV2(newV2(lenient, ctlv2.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}), args))
	}
	if isSnapshotTool(os.Args[1:]) {
		os.Exit(runOffline(newSnapshotTool(), os.Args[1:]))
	}
	exitOn(checkSubcommand(clientGroups(), corrected(os.Args[1:])))
	if err := presentCertificates(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "Error:", err)
		os.Exit(cobrautl.ExitError)
	}
	if err := os.Unsetenv(apiVariable); err != nil { // the client would warn of it
		fmt.Fprintln(os.Stderr, "Error:", err)
		os.Exit(cobrautl.ExitError)
	}
	if flags := memberFlags("/", os.Args[1:]); flags != "" {
		fmt.Fprintln(os.Stderr, "hint: the member on this host needs a client certificate; as root, pass", flags)
	}
	os.Args = append(os.Args[:1:1], corrected(os.Args[1:])...)
	flaghelp.BareSwitches(clientRoot)
	if err := ctlv3.Start(); err != nil { // it has printed the error
		if fix := hint.Of(suggestion(err)); fix != "" {
			fmt.Fprintln(os.Stderr, "hint:", fix)
		}
		os.Exit(cobrautl.ExitError)
	}
	if args, ok := ownCommand(os.Args, "version"); ok && len(args) == 0 {
		fmt.Println("musterctl version:", report.Release())
	}
}

func exitOn(err error) {
	if err == nil {
		return
	}
	fmt.Fprintln(os.Stderr, "error:", err)
	if fix := hint.Of(err); fix != "" {
		fmt.Fprintln(os.Stderr, "hint:", fix)
	}
	os.Exit(cobrautl.ExitError)
}

// ownCommandFor returns muster's own command for argv, or nil. These commands are in
// this program because it is installed on every host, whichever server runs there.
func ownCommandFor(argv []string, api string) *cobra.Command {
	for name, construct := range map[string]func() *cobra.Command{
		"backup":  func() *cobra.Command { return newBackupCommand(os.Stdout) },
		"handout": newHandoutCommand,
		"probe":   newProbeCommand,
		"storage": newStorageCommand,
	} {
		if api == "2" && name == "backup" {
			continue // etcd's own
		}
		if args, ok := ownCommand(argv, name); ok {
			cmd := construct()
			cmd.SetArgs(args)
			return cmd
		}
	}
	return nil
}

// offline returns the arguments for the offline tool, and whether argv, with
// the program's name in front, calls for it.
func offline(argv []string) ([]string, bool) {
	switch name := filepath.Base(argv[0]); {
	case name == "etcdutl":
		return argv[1:], true
	case name != "etcdctl" && len(argv) > 1 && argv[1] == "utl":
		return argv[2:], true
	default:
		return nil, false
	}
}
