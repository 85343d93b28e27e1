package actual

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"muster/provision/base/section"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/query"
)

// Check is a subject of the facts that can fail by itself. Its value names it in messages.
type Check string

// No plan can be made without these checks.
const (
	checkMachine  Check = "the kernel and the tools"
	checkClock    Check = "the clock"
	checkAccount  Check = "the account of the server"
	checkUnit     Check = "the state of the member"
	checkKubelet  Check = "the state of the kubelet"
	checkTimer    Check = "the state of the backup timer"
	checkFiles    Check = "the installed files"
	checkPrograms Check = "the directory of the programs"
	checkData     Check = "the data directory"
	checkGuard    Check = "the start guard"
	checkRecords  Check = "the records of muster"
)

// If one of these checks fails, only its facts are unknown.
const (
	CheckSockets      Check = "the listening sockets"
	CheckImages       Check = "the images of the container runtime"
	CheckDisks        Check = "the free disk space"
	checkMounts       Check = "the mount point of the data"
	checkSizes        Check = "the size of the renamed data"
	checkSync         Check = "the fsync time of the disk"
	checkNetwork      Check = "the network addresses"
	checkOtherUnits   Check = "the other units"
	checkOtherTools   Check = "the other tools of etcd"
	checkRestrictions Check = "the mount options and permissions"
	checkIdentity     Check = "the identity of the machine"
	checkFapolicyd    Check = "the rules of fapolicyd"
	checkHistory      Check = "the record of past operations"
)

// FailedCheck is a check whose facts are unknown. They have their zero values.
type FailedCheck struct {
	Check Check
	Err   error
}

// UnreadError is the error of a host that is reachable, and has failed a check without which nothing can be said about its member.
type UnreadError struct{ error }

func (e UnreadError) Unwrap() error { return e.error }

// parser collects the facts from the sections of one host.
type parser struct {
	Facts
	want   desired.Host
	clocks []time.Time
	// resolution is that of the clocks.
	resolution time.Duration
	// realPath is the data directory without links, listedMount its mount point in the kernel's table, and planned those of fstab.
	realPath, listedMount string
	planned               []string
	memory                memory
}

// reader takes over the sections of one name.
type reader struct {
	check    Check
	required bool
	read     func(*parser, section.Section) error
}

func required(check Check, read func(*parser, section.Section) error) reader {
	return reader{check, true, read}
}

func optional(check Check, read func(*parser, section.Section) error) reader {
	return reader{check, false, read}
}

// plain is for a section in which any output is valid.
func plain(read func(*parser, section.Section)) func(*parser, section.Section) error {
	return func(p *parser, s section.Section) error {
		read(p, s)
		return nil
	}
}

// readers has a row for each section of the scripts.
var readers = map[string]reader{
	"clock":         required(checkClock, (*parser).readClock),
	"machine":       required(checkMachine, plain((*parser).readMachine)),
	"systemd":       required(checkMachine, plain((*parser).readSystemd)),
	"missing-tools": required(checkMachine, plain((*parser).readMissingTools)),
	"user":          required(checkAccount, plain((*parser).readUser)),
	"group":         required(checkAccount, plain(func(p *parser, s section.Section) { p.HasGroup = s.Text() != "" })),
	"unit":          required(checkUnit, func(p *parser, s section.Section) error { return p.Unit.Read(s) }),
	"kubelet":       required(checkKubelet, plain(func(p *parser, s section.Section) { p.Kubelet = s.Text() == "active" })),
	"timer":         required(checkTimer, plain((*parser).readTimer)),

	"files":             required(checkFiles, (*parser).readFiles),
	"link":              required(checkFiles, plain((*parser).readLink)),
	"checksums":         required(checkFiles, plain((*parser).readChecksums)),
	"text":              required(checkFiles, plain((*parser).readText)),
	"program-directory": required(checkPrograms, plain(func(p *parser, s section.Section) { p.System.ProgramDir = s.Text() })),

	"data":          required(checkData, plain(func(p *parser, s section.Section) { p.Data = DataState(s.Text()) })),
	"member":        required(checkData, plain((*parser).readMemberFile)),
	"etcd-data":     required(checkData, plain(func(p *parser, _ section.Section) { p.EtcdData = true })),
	"copy-of":       required(checkData, plain(func(p *parser, s section.Section) { p.CopyOf = s.Text() })),
	"guard":         required(checkGuard, plain(func(p *parser, s section.Section) { p.Guard.Target = s.Text() })),
	"guard-wanted":  required(checkGuard, plain(func(p *parser, s section.Section) { p.Guard.Wanted = s.Text() })),
	"guard-refuses": required(checkGuard, plain(func(p *parser, _ section.Section) { p.Guard.Refuses = true })),

	"record":    required(checkRecords, (*parser).readRecord),
	"restoring": required(checkRecords, (*parser).readRestoring),
	"adoption":  required(checkRecords, (*parser).readAdoption),
	"restart":   required(checkRecords, plain((*parser).readRestartMark)),

	"image-tool":      optional(CheckImages, plain((*parser).readMissingTools)),
	"ps":              optional(checkMachine, skip),
	"runtime":         optional(CheckImages, plain(func(p *parser, s section.Section) { p.UnusableRuntime = s.Text() })),
	"images":          optional(CheckImages, plain(func(p *parser, s section.Section) { p.Images = s.Lines() })),
	"address":         optional(checkNetwork, plain((*parser).readAddress)),
	"network":         optional(checkNetwork, plain((*parser).readNetwork)),
	"earlier-sockets": optional(CheckSockets, plain(func(p *parser, s section.Section) { p.EarlierSockets = socketsIn(s) })),
	"sockets":         optional(CheckSockets, plain(func(p *parser, s section.Section) { p.Sockets = socketsIn(s) })),
	"socket-unit":     optional(checkOtherUnits, plain((*parser).readSocketUnit)),
	"other-unit":      optional(checkOtherUnits, skip),
	"enabled-etcd":    optional(checkOtherUnits, plain((*parser).readEnabledEtcd)),
	"other-tools":     optional(checkOtherTools, plain(func(p *parser, s section.Section) { p.OtherTools = s.Lines() })),
	"identity":        optional(checkIdentity, plain(func(p *parser, s section.Section) { p.Identity = s.Text() })),
	"fapolicyd":       optional(checkFapolicyd, plain((*parser).readFapolicyd)),

	"restrictions":        optional(checkRestrictions, plain((*parser).readRestrictions)),
	"tool-directory":      optional(checkRestrictions, plain(func(p *parser, s section.Section) { p.Restrictions.ToolDir = s.Text() })),
	"temporary-directory": optional(checkRestrictions, plain(func(p *parser, s section.Section) { p.Restrictions.TempDir = s.Text() })),
	"memory":              optional(checkRestrictions, plain(func(p *parser, s section.Section) { p.memory.total = s.Text() })),
	"tmpfs":               optional(checkRestrictions, plain(func(p *parser, s section.Section) { p.memory.tmpfs = statfsIn(s) })),
	"ram-disks":           optional(checkRestrictions, plain(func(p *parser, s section.Section) { p.memory.ramDisks = statfsIn(s) })),
	"stored-on":           optional(checkRestrictions, plain((*parser).readStoredOn)),

	"disks":          optional(CheckDisks, plain((*parser).readDisks)),
	"real-path":      optional(checkMounts, plain(func(p *parser, s section.Section) { p.realPath = s.Text() })),
	"planned-mounts": optional(checkMounts, plain(func(p *parser, s section.Section) { p.planned = s.Lines() })),
	"aside":          optional(checkSizes, plain((*parser).readAside)),
	"working":        optional(checkSizes, plain((*parser).readWorking)),
	"sync":           optional(checkSync, plain(func(p *parser, s section.Section) { p.Sync = parseSync(s.Text()) })),
	"last-seen":      optional(checkHistory, plain(func(p *parser, s section.Section) { p.LastSeen = parseLastSeen(s.Text()) })),
	"operations":     optional(checkHistory, plain((*parser).readOperations)),
}

// skip is for a section that matters only if it fails.
func skip(*parser, section.Section) error { return nil }

// parseFacts reads the sections of a script that ran between begin and end.
func parseFacts(want desired.Host, sections section.List, unprivileged bool, begin, end time.Time) (Facts, error) {
	p := &parser{want: want, Files: map[string]FileFact{}, Free: map[string]int64{}}
	var unread error
	for _, s := range sections {
		r, known := readers[s.Name]
		switch {
		case !known:
			return Facts{}, fmt.Errorf("%s: read the state of the host: unknown section %q", want.Name, s.Name)
		case s.Err == nil:
			if err := r.read(p, s); err != nil {
				return Facts{}, p.unread(r.check, err)
			}
		case unprivileged && !p.needsNoRoot(r.check): // the missing privilege is reported once
			p.keepPart(r, s)
		default:
			p.keepPart(r, s)
			if p.fail(r.check, s.Err); r.required && unread == nil {
				unread = p.unread(r.check, s.Err)
			}
		}
	}
	if unread != nil && !p.isUnfit(sections) {
		return Facts{}, unread
	}
	p.sumLinks()
	p.SocketsUnknown = !sections.Has("sockets") || sections.Get("sockets").Err != nil
	if err := p.locateData(); err != nil {
		return Facts{}, p.unread(checkMounts, err)
	}
	p.compareClocks(begin, end)
	return p.Facts, nil
}

func (p *parser) unread(check Check, cause error) error {
	return UnreadError{query.Explain(p.want.Name, "read "+string(check), cause)}
}

// needsNoRoot reports a check that the login user can make, too.
func (p *parser) needsNoRoot(check Check) bool {
	return check == checkClock || check == checkKubelet || check == checkUnit && !p.want.Units[0].IsPod()
}

// isUnfit reports a new host without systemd or a required tool. Its checks fail for that reason, which preflight explains better.
func (p *parser) isUnfit(sections section.List) bool {
	return sections.Has("missing-tools") && !sections.Has("record") && (!sections.Has("systemd") || len(p.MissingTools) > 0)
}

// keepPart takes from a failed section what does not depend on the failed command.
func (p *parser) keepPart(r reader, s section.Section) {
	switch s.Name {
	case "aside":
		p.Aside = append(p.Aside, AsideData{Path: s.Subject})
	case "working": // any size shows that an operation is unfinished
		p.WorkingBytes++
	case "stored-on": // the table of mounts shows a tmpfs without stat
		p.readStoredOn(s)
	case "ps":
		p.MissingTools = append(p.MissingTools, "ps with the option -C")
	case "files", "checksums", "unit": // for a login user, who may not read all files
		_ = r.read(p, s) // the failure of the command is the better error
	}
}

// fail records the first failure of each check.
func (p *parser) fail(check Check, cause error) {
	if p.Failure(check) == nil {
		p.Failed = append(p.Failed, FailedCheck{check, query.WithHint(p.want.Name, cause)})
	}
}

// Failure returns why the facts of a check are unknown, or nil.
func (f Facts) Failure(check Check) error {
	for _, failed := range f.Failed {
		if failed.Check == check {
			return failed.Err
		}
	}
	return nil
}

// readClock reads the output of date +%s%N. The date of busybox may have only seconds.
func (p *parser) readClock(s section.Section) error {
	const digitsOfSeconds = 10
	text := strings.TrimRight(s.Text(), "%N")
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return errors.New("date has printed " + strconv.Quote(s.Text()))
	}
	now := time.Unix(0, n)
	if len(text) == digitsOfSeconds {
		now, p.resolution = time.Unix(n, 0), time.Second
	}
	p.clocks = append(p.clocks, now)
	return nil
}

// compareClocks uses that the host read its clock for the first time after begin, and for the last time before end.
func (p *parser) compareClocks(begin, end time.Time) {
	if len(p.clocks) == 2 {
		most, least := p.clocks[0].Sub(begin)+p.resolution, p.clocks[1].Sub(end)
		p.ClockOffset, p.ClockError = (most+least)/2, (most-least)/2
	}
}

func (p *parser) readMachine(s section.Section) { p.Kernel, p.Machine, _ = strings.Cut(s.Text(), " ") }

func (p *parser) readMissingTools(s section.Section) {
	p.MissingTools = append(p.MissingTools, s.Lines()...)
}

func (p *parser) readUser(s section.Section) {
	fields := strings.Split(s.Text(), ":")
	p.HasUser, p.OwnUser = s.Text() != "", len(fields) > 4 && fields[4] == desired.AccountComment
}

func (p *parser) readRestartMark(s section.Section) {
	p.RestartPending, p.Serving = true, parseEndpoints(s.Output)
}

func (p *parser) readRecord(s section.Section) (err error) {
	p.Record, err = parseRecord(s.Text())
	return err
}

func (p *parser) readRestoring(s section.Section) (err error) {
	p.Restoring, err = parseRestoring(s.Text())
	return err
}

func (p *parser) readAdoption(s section.Section) (err error) {
	p.Adoption, err = parseAdoption(s.Text())
	return err
}
