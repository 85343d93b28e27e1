package main

import (
	"context"
	"io"
	"log/slog"
	"slices"

	"muster/kvserver"
	"muster/kvserver/report"
)

// withProgress lets the commands that work on files log their progress, if muster asks for that.
func withProgress(ctx context.Context, environment []string, stderr io.Writer) context.Context {
	if !slices.Contains(environment, report.ProgressVariable+"=1") {
		return ctx
	}
	return kvserver.WithProgress(ctx, slog.New(slog.NewTextHandler(stderr, nil)))
}
