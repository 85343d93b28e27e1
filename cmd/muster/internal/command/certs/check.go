package certs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/certificates"
	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/fleet"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/view"
	"muster/provision"
	"muster/provision/inventory"
)

// checkOptions has what muster certs check works with.
type checkOptions struct {
	fleet *fleet.Runner
}

func newCheckCommand(factory *cli.Factory) *cobra.Command {
	o := &checkOptions{fleet: factory.Fleet}
	return &cobra.Command{
		Use:     "check",
		Short:   "check every certificate in the certificate directory, on the hosts and in use",
		Example: "  muster certs check",
		Long: `check inspects every certificate in the certificate directory, on the hosts, and
as served on every port. It changes nothing, and exits with 1 if it finds a
problem.

-o wide, or a pipe, adds the subject, issuer and expiry date of each
certificate.`,
		Args: cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
}

func (o *checkOptions) run(ctx context.Context) error {
	return o.fleet.Run(ctx, fleet.Routine{Run: checkCertificates})
}

func checkCertificates(ctx context.Context, worker *fleet.Worker, cluster *inventory.Cluster) error {
	check, err := provision.CheckCertificates(ctx, cluster, worker.Runner.Options(ctx, operation.Flags{}, nil))
	if err != nil {
		return err
	}
	if err := worker.IO.Print.Document(check, func(w io.Writer) {
		if worker.IO.Brief(worker.IO.Out) {
			printBriefCertificates(w, check)
		} else {
			printCertificates(w, check)
		}
	}); err != nil {
		return err
	}
	switch {
	case check.OK:
		return nil
	case isOnlyUnread(check):
		return errCertificatesUnread
	}
	return errCertificates
}

// isOnlyUnread reports whether each problem is a host or a member that does not answer.
func isOnlyUnread(check *provision.CertificateCheck) bool {
	isFault := func(f provision.Finding) bool { return f.Code != "not-read" && f.Code != "host-unreachable" }
	isWrong := func(c provision.FoundCertificate) bool { return len(c.Problems) > 0 }
	return !slices.ContainsFunc(check.Certificates, isWrong) && !slices.ContainsFunc(check.Findings, isFault)
}

// printCertificates prints a line for each certificate with its locations, and the problems
// below.
func printCertificates(w io.Writer, check *provision.CertificateCheck) {
	fmt.Fprintf(w, "cluster %s, the CA key is %s\n\n", check.Cluster, caKeyText(check.CAKey))
	t := textfmt.NewTable("ROLE", "HOST", "SERIAL", "SUBJECT", "ISSUER", "EXPIRES", "DAYS", "WHERE", "STATE", "NAMES")
	t.SetColumnConfigs([]table.ColumnConfig{{Name: "DAYS", Align: text.AlignRight, AlignHeader: text.AlignRight}})
	for _, group := range certificates.Grouped(check.Certificates) {
		first := group[0]
		expires, days := "-", "-"
		if !first.NotAfter.IsZero() {
			expires, days = first.NotAfter.Format(time.DateOnly), fmt.Sprint(first.DaysLeft)
		}
		state := "ok"
		if slices.ContainsFunc(group, func(one provision.FoundCertificate) bool { return len(one.Problems) > 0 }) {
			state = "see below"
		}
		t.AppendRow(table.Row{string(first.Role), textfmt.OrDash(first.Host), textfmt.OrDash(fmt.Sprintf("%.8s", first.Serial)),
			textfmt.OrDash(first.Subject), textfmt.OrDash(first.Issuer), expires, days, view.CertificatePlaces(group), state,
			textfmt.OrDash(strings.Join(first.SANs, " "))})
	}
	textfmt.PrintTable(w, t)
	for _, p := range certificateProblems(check) {
		fmt.Fprintln(w, p)
	}
}

// printBriefCertificates is for a terminal, on which the table would fold.
func printBriefCertificates(w io.Writer, check *provision.CertificateCheck) {
	problems := certificateProblems(check)
	all := textfmt.Count(len(certificates.Grouped(check.Certificates)), "certificate")
	if len(problems) == 0 {
		fmt.Fprintf(w, "%s: all %s are valid\n", check.Cluster, all)
	} else {
		fmt.Fprintf(w, "%s: %s in %s\n", check.Cluster, textfmt.Count(len(problems), "problem"), all)
	}
	for _, p := range problems {
		fmt.Fprintf(w, "\nproblem: %s\n", p)
	}
	fmt.Fprintln(w)
	dated := slices.DeleteFunc(slices.Clone(check.Certificates), func(c provision.FoundCertificate) bool { return c.NotAfter.IsZero() })
	if len(dated) > 0 {
		first := slices.MinFunc(dated, func(a, b provision.FoundCertificate) int { return a.NotAfter.Compare(b.NotAfter) })
		fmt.Fprintf(w, "first expiry: %s\n", textfmt.Expires(first.NotAfter, time.Now()))
	}
	fmt.Fprintf(w, "the CA key is %s; -o wide lists each certificate\n", caKeyText(check.CAKey))
}

func certificateProblems(check *provision.CertificateCheck) (all []string) {
	for _, one := range check.Certificates {
		for _, p := range one.Problems {
			all = append(all, where(one)+": "+p)
		}
	}
	return append(all, check.Problems...)
}

// caKeyText returns the text for a value of CertificateCheck.CAKey, which is the
// same in JSON output.
func caKeyText(state string) string {
	switch state {
	case "in clear":
		return "not encrypted"
	case "external":
		return "not managed by muster"
	}
	return state
}

func where(c provision.FoundCertificate) string {
	switch c.Place {
	case provision.PlaceHost:
		return c.On + ": " + c.Path
	case provision.PlaceServed:
		return c.On + ": served on " + c.Endpoint
	}
	return c.Path
}

// These errors make certs check exit with 1, after the problems were printed.
var (
	errCertificates       = errortext.Answered(errors.New("some certificates have problems"))
	errCertificatesUnread = errortext.Answered(errors.New("some certificates could not be checked"))
)
