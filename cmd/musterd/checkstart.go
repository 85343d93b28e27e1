package main

import (
	"fmt"
	"io"
	"log/slog"

	"muster/kvserver"
	"muster/kvserver/report"
)

func checkStart(args, environment []string, stdout io.Writer) error {
	fmt.Fprintln(stdout, report.CheckStartBanner)
	options, err := parse(args, environment)
	if err == nil {
		err = options.log.try()
	}
	if err != nil {
		return usageError{err}
	}
	options.config.Logger = slog.New(slog.DiscardHandler)
	if err := kvserver.CheckStart(options.config); err != nil {
		return err
	}
	fmt.Fprintln(stdout, "the member would start")
	return nil
}
