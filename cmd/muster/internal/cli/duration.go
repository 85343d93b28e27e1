package main

import (
	"time"

	"github.com/xhit/go-str2duration/v2"
)

// duration is the value of a flag. Unlike pflag's own, it accepts days and weeks.
type duration struct{ to *time.Duration }

func newDuration(to *time.Duration, value time.Duration) duration {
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
