package operation

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/xhit/go-str2duration/v2"

	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/plan"
	"muster/provision/remote"
	"muster/templates/shellword"
)

// Flags are the flags of the commands that work on hosts.
type Flags struct {
	HarmFlags
	BinaryDir     string
	Concurrency   int
	Timeout       ReadyTimeout
	Yes           bool
	NewCluster    bool
	Downgrade     bool
	EtcdPrefix    string
	Quiet         bool
	AllowProblems bool
	Approved      string // the fingerprint of a plan
	Kept          *remote.Kept
}

// Asks reports whether to ask for confirmation.
func (f Flags) Asks() bool { return !f.Agreed() && f.Approved == "" }

// PlanFlags returns the flags of plan that apply needs to make the same plan, and those that accept its risks.
func (f Flags) PlanFlags(p *plan.Plan) (text string) {
	if f.BinaryDir != "" {
		text += " " + shellword.Join("--binary-dir", f.BinaryDir)
	}
	if f.NewCluster {
		text += " --new-cluster"
	}
	if f.Downgrade {
		text += " --allow-downgrade"
	}
	if flags := acceptingFlags(p.Risks, ""); flags != "" {
		text += " " + flags
	}
	return text
}

// Check rejects invalid numbers instead of silently replacing them.
func (f Flags) Check() error {
	if f.Concurrency < 1 {
		return usage.Error(fmt.Errorf("invalid --concurrency %d", f.Concurrency), "use a number of hosts, 1 or more")
	}
	if f.Timeout.given && f.Timeout.Duration <= 0 {
		return usage.Error(fmt.Errorf("invalid --timeout %v", f.Timeout.Duration), "use a positive duration, for example 90s or 5m")
	}
	return nil
}

// ReadyTimeout is the flag --timeout. Its default depends on what starts the
// members: systemd or the kubelet.
type ReadyTimeout struct {
	time.Duration
	given bool
}

// AddTo defines the flag in a set.
func (p *ReadyTimeout) AddTo(set *pflag.FlagSet) {
	set.Var(p, "timeout", fmt.Sprintf("how long to wait for members that show no progress (default %v, %v for static pods)",
		provision.DefaultReadyTimeout, provision.StackedReadyTimeout))
}

// Set implements pflag.Value, as Type does.
func (p *ReadyTimeout) Set(text string) (err error) {
	p.given = true
	p.Duration, err = str2duration.ParseDuration(text)
	return err
}

// Type names the value in the help.
func (*ReadyTimeout) Type() string { return "duration" }

// String is empty without the flag: the usage text names the defaults.
func (p *ReadyTimeout) String() string {
	if !p.given {
		return ""
	}
	return p.Duration.String()
}

// AddAllowProblems defines --allow-problems.
func (f *Flags) AddAllowProblems(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.AllowProblems, "allow-problems", false,
		"exit with 0 if the command has done its work, although status still reports problems")
}

// AddApplyFlags defines the flags of apply and replace.
func (f *Flags) AddApplyFlags(cmd *cobra.Command) {
	set := cmd.Flags()
	set.StringVar(&f.BinaryDir, "binary-dir", "", "install musterd-linux-ARCH and musterctl-linux-ARCH from this directory")
	set.IntVar(&f.Concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to work on in parallel")
	f.Timeout.AddTo(set)
	set.BoolVarP(&f.Yes, "yes", "y", false, "skip the confirmation")
	f.AddOutage(set, "accept the outage of a migration between etcd and musterd")
	f.AddRisks(set)
	set.StringVar(&f.Approved, "plan", "", "apply only the plan with this fingerprint, which muster plan prints, and skip the confirmation")
}

// Consent answers the ordinary question of a command, as --yes does.
func (f Flags) Consent() prompt.Consent { return prompt.Consent{Given: f.Agreed(), Flag: "--yes"} }

// ConsentToLose answers the question of a restore or a recovery. Neither --yes nor --yes-outage does.
func (f Flags) ConsentToLose(cluster *inventory.Cluster, instead string) prompt.Consent {
	return prompt.Consent{Given: len(f.Lose) > 0, Flag: "--" + LoseFlag + " " + cluster.Name, Instead: instead}
}

// AddQuietFlag defines --quiet, for the commands that cron runs.
func AddQuietFlag(cmd *cobra.Command, flags *Flags) {
	cmd.Flags().BoolVarP(&flags.Quiet, "quiet", "q", false, "for cron: print nothing unless a person must act")
}

// AddWaitFlags defines --concurrency and --timeout.
func AddWaitFlags(cmd *cobra.Command, flags *Flags) {
	f := cmd.Flags()
	f.IntVar(&flags.Concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to work on in parallel")
	flags.Timeout.AddTo(f)
}
