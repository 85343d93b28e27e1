package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"muster/provision"
	"muster/provision/engine"
	"muster/provision/remote"
)

// errorText returns the text of an error. If an operation failed on several hosts, each
// cause is on its own line, with its hint below.
func errorText(err error) string {
	var failure *provision.Failure
	if !errors.As(err, &failure) || sharedHint(failure) {
		return err.Error()
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s failed on %d hosts:", failure.Operation, len(failure.Errors))
	for _, cause := range failure.Errors {
		fmt.Fprintf(&b, "\n  %v", cause)
		if text := hintOf(cause); text != "" && !isNewHost(cause) {
			fmt.Fprintf(&b, "\n    hint: %s", text)
		}
	}
	return b.String()
}

// listedCause is a cause below the first line of an error, and its hint.
var listedCause = regexp.MustCompile(`\n  (\S.*)(\n    hint: .*)?`)

// failedDial is the part of a failed SSH connection that differs between hosts, after their name.
var failedDial = regexp.MustCompile(` \((\S+:\d+)\): connect: dial tcp \S+ (connect: )?`)

// mergeCauses writes the causes of an error that differ only in their host as one, with the names of all.
func mergeCauses(text string, hosts []string) string {
	const mark = "\x00"
	entries := listedCause.FindAllStringSubmatch(text, -1)
	patterns, names, hints := make([]string, len(entries)), map[string][]string{}, map[string][]string{}
	for i, entry := range entries {
		patterns[i] = entry[1]
		for _, host := range hosts {
			at := regexp.MustCompile(`(?:^| )(` + regexp.QuoteMeta(host) + `)[: ]`).FindStringSubmatchIndex(entry[1])
			if at == nil {
				continue
			}
			patterns[i] = entry[1][:at[2]] + mark + failedDial.ReplaceAllString(entry[1][at[3]:], ": ")
			names[patterns[i]] = append(names[patterns[i]], host)
			if !slices.Contains(hints[patterns[i]], entry[2]) {
				hints[patterns[i]] = append(hints[patterns[i]], entry[2])
			}
			break
		}
	}
	i := -1
	return listedCause.ReplaceAllStringFunc(text, func(entry string) string {
		i++
		switch pattern := patterns[i]; {
		case len(names[pattern]) < 2:
			return entry
		case slices.Index(patterns, pattern) < i:
			return ""
		default:
			return "\n  " + strings.Replace(pattern, mark, strings.Join(names[pattern], ", "), 1) + strings.Join(hints[pattern], "")
		}
	})
}

// finalHint returns the hint that follows errorText, or "".
func finalHint(err error) string {
	var failure *provision.Failure
	if errors.As(err, &failure) && slices.ContainsFunc(failure.Errors, func(cause *engine.Error) bool { return isNewHost(cause) }) {
		return "run muster trust: it shows the keys of new hosts and adds them to the inventory"
	}
	if failure != nil && !sharedHint(failure) {
		return "correct the causes and run the same command again"
	}
	return hintOf(err)
}

// lostHalf reports whether an operation has failed because half of the hosts, or more, do not answer.
func lostHalf(err error, hosts int) bool {
	var failure *provision.Failure
	if !errors.As(err, &failure) {
		return false
	}
	silent := 0
	for _, cause := range failure.Errors {
		if text := cause.Error(); failedDial.MatchString(text) || strings.Contains(text, "no answer within") {
			silent++
		}
	}
	return silent > 0 && 2*silent >= hosts
}

// isNewHost reports whether a host was refused because its key is not known yet.
func isNewHost(err error) bool {
	var refused *remote.HostKeyError
	return errors.As(err, &refused) && refused.Unknown
}

// sharedHint reports whether one hint is enough for all causes of a failure.
func sharedHint(f *provision.Failure) bool {
	for _, cause := range f.Errors {
		if hintOf(cause) != hintOf(f.Errors[0]) {
			return false
		}
	}
	return true
}

// hintOf returns the hint of an error, or "".
func hintOf(err error) string {
	var h hinter
	if errors.As(err, &h) {
		return h.Hint()
	}
	return ""
}

// maxDetails is the number of lines about a failure that are printed in full.
const maxDetails = 8

// detailsText returns what the hosts say about a failure. If that is long, the text has
// only the errors in their logs, and the rest is in a file.
func detailsText(f *provision.Failure) string {
	details := f.Details()
	if strings.Count(details, "\n") <= maxDetails {
		return details
	}
	file, err := os.CreateTemp("", "muster-*.log")
	if err != nil {
		return details
	}
	_, err = file.WriteString(details)
	if err = errors.Join(err, file.Close()); err != nil {
		return details
	}
	var b strings.Builder
	for _, d := range f.Diagnoses {
		for i := len(d.Journal) - 1; i >= 0; i-- {
			if isFailure(d.Journal[i]) {
				fmt.Fprintf(&b, "%s: %s\n", d.Host, readableLine(d.Journal[i]))
				break
			}
		}
	}
	return b.String() + "details: " + file.Name() + "\n"
}
