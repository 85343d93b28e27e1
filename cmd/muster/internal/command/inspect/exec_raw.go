package inspect

import (
	"fmt"
	"io"

	"github.com/dustin/go-humanize"

	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/remote"
)

// rawCopy is the output of exec --raw in a file or a pipe. It arrives byte for byte, or exec fails.
type rawCopy struct {
	out io.Writer
	err error
}

// newRawCopy returns nil for JSON, and for a terminal, which control characters could change.
func (o *execOptions) newRawCopy() *rawCopy {
	if !o.exec.raw || o.io.Format != output.Plain || terminal.IsTerminal(o.io.Out) {
		return nil
	}
	return &rawCopy{out: terminal.Raw(o.io.Out)}
}

// Write implements io.Writer. The first error is kept for problem.
func (c *rawCopy) Write(p []byte) (int, error) {
	if c.err != nil {
		return 0, c.err
	}
	n, err := c.out.Write(p)
	if err != nil {
		c.err = fmt.Errorf("write the output: %w", err)
	}
	return n, err
}

// add writes the output of one of several hosts, which was kept until its command had ended.
func (c *rawCopy) add(r provision.ExecResult) {
	_, _ = io.WriteString(c, r.Stdout) // problem has the error
	if isTruncated(r) && c.err == nil {
		c.err = hint.Add(fmt.Errorf("the output of %s is truncated after %s", r.Host, humanize.IBytes(remote.OutputLimit)), oneHostHint)
	}
}

// problem says why the copy is incomplete.
func (c *rawCopy) problem() error {
	if c == nil {
		return nil
	}
	return c.err
}
