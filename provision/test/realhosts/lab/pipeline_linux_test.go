package lab

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"muster/kvserver/test/support/manual"
)

// pipeline is the team of docs/security.md. People keep their clones, and each job gets a new runner.
type pipeline struct{ *reader }

const (
	movePart = "Move to new machines"
	// newRunner leaves nothing of an earlier job: $1 is the home directory, with a new clone and the secrets of the pipeline.
	newRunner = `rm -rf "$1"; mkdir -p "$1/.ssh" "$1/.aws" "$1/tmp"
cp .ssh/id_ed25519 "$1/.ssh/login"; cp .ssh/known_hosts "$1/.ssh"
echo "IdentityFile $PWD/$1/.ssh/login" >"$1/.ssh/config"
printf '[default]\naws_access_key_id = id\naws_secret_access_key = secret\n' >"$1/.aws/credentials"
printf '[user]\nname = %s\nemail = team@example.com\n[init]\ndefaultBranch = main\n' "$1" >"$1/.gitconfig"
HOME=$PWD/$1 git clone --quiet origin "$1/infra"`
)

// followPipeline runs the blocks that the page has for the pipeline. TestTeamsPage has the rest, on simulated hosts.
func (r *reader) followPipeline() {
	p, page := pipeline{r}, manual.Read(r.t, "../../../../docs/security.md")
	p.prepare(page.File("yaml", ""))
	parts := []string{"Share a cluster through git", "Add a person, through the pipeline", movePart, "A cancelled job"}
	for _, part := range parts {
		blocks := slices.DeleteFunc(slices.Clone(page.Blocks), func(b *manual.Block) bool { return b.Language != "console" || b.Heading != part })
		if len(blocks) == 0 {
			r.t.Fatalf("the page has no example below %q", part)
		}
		if part == movePart {
			r.boot(20, 21, 22)
			p.provide("new", 20, 21, 22)
		}
		for _, b := range blocks {
			p.follow(b)
		}
		if part == movePart {
			p.checkMoved(10, 11, 12)
		}
	}
}

// prepare sets up what the page takes for granted, and gives Alice its inventory.
func (p pipeline) prepare(inventory string) {
	p.Must("git init --quiet --bare --initial-branch main origin")
	p.provide("controller", 10, 11, 12)
	newKey := func(file, owner string) string {
		return strings.TrimSpace(p.Must(`ssh-keygen -q -t ed25519 -N '' -C "$2" -f "$1"; cat "$1.pub"`, file, owner))
	}
	p.Must(newRunner, "alice")
	p.Must(newRunner, "bob")
	newKey("bob/.ssh/id_ed25519", "bob")
	p.Write("alice/infra/muster.yaml", strings.NewReplacer(
		"https://s3.example.com", startS3(p.t).endpoint,
		"age1...safe", safeRecipient,
		"ssh-ed25519 AAAA...alice", newKey("alice/.ssh/id_ed25519", "alice"),
		"ssh-ed25519 AAAA...pipeline", newKey("pipeline-key", "pipeline"),
	).Replace(inventory))
}

// safeRecipient is the example of the age project. This test needs no private key for it.
const safeRecipient = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"

// provide has terraform print machines, and gives everybody their host keys.
func (p pipeline) provide(prefix string, machines ...int) {
	var entries []string
	for i, number := range machines {
		address := p.machines[number].Address
		entries = append(entries, fmt.Sprintf(`{"name":"%s-%d","address":"%s"}`, prefix, i, address))
		p.Must(`ssh-keyscan "$1" | tee -a .ssh/known_hosts $(find alice bob -name known_hosts 2>/dev/null)`, address)
	}
	p.Write("bin/terraform", "#!/bin/sh\necho '["+strings.Join(entries, ",")+"]'\n")
}

// follow runs a block. One of a job is the whole job.
func (p pipeline) follow(b *manual.Block) {
	steps := b.Steps()
	if isJob(steps[0].Who) {
		p.Must(newRunner, steps[0].Who)
	}
	for _, step := range steps {
		step.Run(p.t, p.shell)
	}
}

func isJob(who string) bool { return strings.HasSuffix(who, "-job") }

func (p pipeline) shell(s manual.Step) (output string, code int) {
	script := `export ARTIFACTS=$PWD HOME=$PWD/$1 TMPDIR=$PWD/$1/tmp; cd "$1/infra"; bash -c "$2"`
	if isJob(s.Who) {
		script = "export MUSTER_CA_IDENTITY=$PWD/pipeline-key; " + script
	}
	output, err := p.Run(script, s.Who, s.Command)
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		return output, exit.ExitCode()
	} else if err != nil {
		p.t.Fatalf("%s: %v", s.Command, err)
	}
	return output, 0
}

// checkMoved destroys the former machines. A new job must find the data, and nothing left to do.
func (p pipeline) checkMoved(former ...int) {
	for _, number := range former {
		p.machines[number].Remove()
		delete(p.machines, number)
	}
	p.follow(&manual.Block{Text: `check-job$ muster ctl -- get greeting
hello
check-job$ muster plan
cluster prod: nothing to do
check-job$ muster status
check-job$ test -z "$(git status --porcelain)"
`})
}
