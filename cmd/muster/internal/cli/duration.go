package cli

import (
	"time"

	"github.com/spf13/pflag"
	"github.com/xhit/go-str2duration/v2"
)

// duration is the value of a flag. Unlike pflag's own, it accepts days and weeks.
type duration struct{ to *time.Duration }

// NewDuration returns the value of a flag that stores a duration in to, with a default.
func NewDuration(to *time.Duration, value time.Duration) pflag.Value {
	*to = value
	return duration{to}
}

// Set implements pflag.Value, as Type and String do.
func (d duration) Set(text string) (err error) {
	*d.to, err = str2duration.ParseDuration(text)
	return err
}

func (duration) Type() string { return "duration" }

func (d duration) String() string {
	if *d.to == 0 {
		return "0" // the help shows no default for this text
	}
	return d.to.String()
}
