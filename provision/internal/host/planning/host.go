// Package planning compares what the hosts of a cluster should have with what they have, without
// touching any of them. The same input gives the same changes, in the same order.
package planning

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"

	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/plan"
	"muster/templates"
)

// Host has the desired and the observed state of one host.
type Host struct {
	Want desired.Host
	Have actual.Facts
	// Programs are those to install, by their path on the host.
	Programs map[string]Content
	// Record is the desired cluster record of the host. Its CA is empty until the CA
	// exists, and its IDs are empty until a member has reported them.
	Record actual.Record
	// Joins says that the member is added to a running cluster.
	Joins bool
	// Undecided says that the content of the unit depends on the member list, which is
	// unknown because no member answers.
	Undecided bool
	// Aside is where the data of a replaced member goes; empty when none is replaced.
	Aside string
}

// Content describes a program file.
type Content struct {
	SHA256 string
	Size   int64 // bytes
}

// Compare returns the changes that make a host what it should be.
func (h Host) Compare() []plan.Change {
	c := &comparison{Host: h}
	c.replaced()
	c.account()
	c.directories()
	c.programs()
	c.image()
	c.links()
	c.files()
	c.record()
	c.guard()
	c.unit()
	c.service()
	c.backup()
	c.identity()
	return c.changes
}

// CompareFiles is Compare for a host that runs no member: its directories and
// files alone.
func (h Host) CompareFiles() []plan.Change {
	c := &comparison{Host: h}
	c.directories()
	for _, f := range h.Want.Files {
		c.file(f, plan.WriteFile)
	}
	return c.changes
}

// Restarts says whether changes restart a member.
func Restarts(changes []plan.Change) bool {
	return slices.ContainsFunc(changes, func(c plan.Change) bool { return c.Kind == plan.Service && c.Action == plan.Restart })
}

type comparison struct {
	Host
	changes []plan.Change
	stale   bool // the running member does not use what is installed
}

func (c *comparison) add(task plan.Task, action plan.Action, kind plan.Kind, name string, details ...string) {
	c.changes = append(c.changes, plan.Change{Host: c.Want.Name, Task: task, Action: action, Kind: kind, Name: name, Details: details})
}

// replaced makes room for a new member. The rest is compared with the host as it is then.
func (c *comparison) replaced() {
	if c.Aside == "" {
		return
	}
	// A member that runs in an emptied directory records its removal there.
	if dir := c.Want.Member.DataDir; c.Have.Data == actual.DataFilled || c.Have.MemberRuns() {
		c.add(plan.MoveDataAside, plan.Update, plan.Directory, dir, "its content is kept as "+c.Aside)
		if !c.Have.DataIsMountPoint {
			c.Have.Files = maps.Clone(c.Have.Files)
			delete(c.Have.Files, dir)
		}
	}
	if c.Have.Record.ClusterID != "" || c.Have.Record.MemberID != "" {
		c.add(plan.ClearIDs, plan.Update, plan.Record, c.Want.Paths.Record, "without the IDs of the member that is replaced")
	}
	c.Have.Record.ClusterID, c.Have.Record.MemberID = "", ""
	c.Have.Unit.Active = "inactive"
}

func (c *comparison) account() {
	if !c.Have.HasGroup {
		c.add(plan.CreateGroup, plan.Create, plan.Account, "group "+c.Want.Account.Group)
	}
	if !c.Have.HasUser {
		c.add(plan.CreateUser, plan.Create, plan.Account, "user "+c.Want.Account.User)
	}
}

func (c *comparison) directories() {
	for _, d := range c.Want.Directories {
		task := plan.MakeDirectory
		if d.Data && c.Aside != "" {
			task = plan.MakeDataDirectory
		}
		c.directory(task, d)
	}
}

func (c *comparison) directory(task plan.Task, d desired.Directory) {
	have, exists := c.Have.Files[d.Path]
	switch {
	case !exists:
		c.add(task, plan.Create, plan.Directory, d.Path)
	case have.Type != "directory":
		c.add(task, plan.Update, plan.Directory, d.Path, arrow("type", have.Type, "directory"))
	case d.Shared:
	default:
		if details := attributes(have, d.Mode, d.Owner, d.Group); len(details) > 0 {
			c.add(task, plan.Update, plan.Directory, d.Path, details...)
		}
	}
}

func attributes(have actual.FileFact, mode fs.FileMode, owner, group string) []string {
	var details []string
	if have.Mode != mode.Perm() {
		details = append(details, arrow("mode", fmt.Sprintf("%04o", have.Mode), fmt.Sprintf("%04o", mode.Perm())))
	}
	if have.Owner != owner || have.Group != group {
		details = append(details, arrow("owner", have.Owner+":"+have.Group, owner+":"+group))
	}
	return details
}

func (c *comparison) programs() {
	for _, b := range c.Want.Binaries {
		have, exists := c.Have.Files[b.Path]
		want := c.Programs[b.Path]
		switch {
		case !exists:
			c.add(plan.UploadProgram, plan.Create, plan.Program, b.Path,
				fmt.Sprintf("sha256: %.12s, %.1f MiB", want.SHA256, float64(want.Size)/(1<<20)))
		case have.SHA256 != want.SHA256:
			c.add(plan.UploadProgram, plan.Update, plan.Program, b.Path, fmt.Sprintf("sha256: %.12s -> %.12s", have.SHA256, want.SHA256))
		default:
			c.attributes(plan.Program, b.Path, have, b.Mode, b.Owner, b.Group)
			continue
		}
		c.changed(b.Path)
	}
}

// image plans the import of the member's container image. Old images are removed.
func (c *comparison) image() {
	if c.Want.Image == "" {
		return
	}
	if c.Have.LacksImage(c.Want.Image, c.Want.Units[0].Path) {
		c.add(plan.ImportImage, plan.Create, plan.Image, c.Want.Image)
	}
	for _, have := range c.Have.Images {
		if have != c.Want.Image {
			c.add(plan.RemoveImage, plan.Remove, plan.Image, have)
		}
	}
}

func (c *comparison) attributes(kind plan.Kind, path string, have actual.FileFact, mode fs.FileMode, owner, group string) {
	if details := attributes(have, mode, owner, group); len(details) > 0 {
		c.add(plan.SetAttributes, plan.Update, kind, path, details...)
	}
}

// changed notes that the content at a path changes.
func (c *comparison) changed(path string) {
	for _, u := range c.Want.Units {
		c.stale = c.stale || slices.Contains(u.RestartOn, path)
	}
}

func (c *comparison) links() {
	for _, l := range c.Want.Links {
		have, exists := c.Have.Files[l.Path]
		other := slices.IndexFunc(c.Have.OtherTools, func(tool string) bool { return path.Base(tool) == path.Base(l.Path) })
		switch {
		case other >= 0 && have.Target == l.Target:
			c.add(plan.RemoveLink, plan.Remove, plan.Link, l.Path, "it can hide "+c.Have.OtherTools[other])
		case other >= 0 && !exists:
		case !exists:
			c.add(plan.MakeLink, plan.Create, plan.Link, l.Path, "to "+l.Target)
		case have.Target != l.Target:
			c.add(plan.None, plan.Note, plan.Link, l.Path, "it exists and is not muster's; it is left alone")
		}
	}
}

func (c *comparison) files() {
	for _, f := range c.Want.Files {
		if f.Path != c.Want.Units[0].Path {
			c.file(f, plan.WriteFile)
		}
	}
}

func (c *comparison) file(f desired.File, task plan.Task) {
	have, exists := c.Have.Files[f.Path]
	kind := kindOf(f)
	sum := sha256.Sum256(f.Content)
	switch {
	case !exists:
		c.add(task, plan.Create, kind, f.Path, contentDetails(kind, f, "")...)
		if undecided := task == plan.WriteUnit && c.Undecided; kind != plan.Certificate && !f.Secret && !undecided {
			c.changes[len(c.changes)-1].Content = hex.EncodeToString(sum[:])
		}
	case !f.Kept && (len(f.Content) == 0 || have.SHA256 != hex.EncodeToString(sum[:])):
		c.add(task, plan.Update, kind, f.Path, append(contentDetails(kind, f, have.Text), attributes(have, f.Mode, f.Owner, f.Group)...)...)
	default:
		c.attributes(kind, f.Path, have, f.Mode, f.Owner, f.Group)
		return
	}
	c.nameTrust(f, have.Text)
	c.changed(f.Path)
}

func kindOf(f desired.File) plan.Kind {
	switch path.Ext(f.Path) {
	case ".crt":
		return plan.Certificate
	case ".service", ".timer":
		return plan.Unit
	case ".yaml":
		return plan.Manifest
	}
	return plan.File
}

func contentDetails(kind plan.Kind, f desired.File, have string) []string {
	switch {
	case f.Secret:
		return nil // the change is listed without details
	case kind == plan.Certificate:
		return certificateDetails(have, string(f.Content))
	case kind == plan.Unit && have != "":
		return unitDetails(have, string(f.Content), templates.ReadUnit)
	case kind == plan.Manifest && have != "":
		return unitDetails(have, string(f.Content), templates.ReadPod)
	}
	return nil
}

func (c *comparison) record() {
	have, want := c.Have.Record, c.Record
	want.ClusterID, want.MemberID = have.ClusterID, have.MemberID
	switch {
	case have == (actual.Record{}):
		c.add(plan.WriteRecord, plan.Create, plan.Record, c.Want.Paths.Record, "a member of cluster "+want.Cluster)
	case have != want:
		c.add(plan.WriteRecord, plan.Update, plan.Record, c.Want.Paths.Record)
	}
}

// guard plans the start guard of a verified member. Other members get it when their IDs are recorded.
func (c *comparison) guard() {
	have := c.Have.Guard
	if c.Have.Record.ClusterID != "" && have.Target != have.Wanted {
		c.addGuard(plan.SetGuard)
	}
}

func (c *comparison) addGuard(task plan.Task) {
	action := plan.Update
	if c.Have.Guard.Target == "" {
		action = plan.Create
	}
	c.add(task, action, plan.Link, c.Want.Paths.Guard, "keeps the member from starting without its data")
}

func (c *comparison) unit() {
	unit := c.Want.Units[0]
	for _, f := range c.Want.Files {
		if f.Path != unit.Path {
			continue
		}
		c.file(f, plan.WriteUnit)
		if _, exists := c.Have.Files[f.Path]; !exists {
			created := &c.changes[len(c.changes)-1]
			for _, flag := range slices.Sorted(maps.Keys(unit.Flags)) {
				created.Details = append(created.Details, "--"+flag+": "+cmp.Or(unit.Flags[flag], "set"))
			}
		}
	}
	if unit.Enabled && !c.Have.Unit.Enabled {
		c.add(plan.EnableUnit, plan.Update, plan.Unit, unit.Name, "starts at boot: no -> yes")
	}
}

func (c *comparison) service() {
	unit := c.Want.Units[0]
	name := unit.Name
	switch {
	case !c.Have.MemberRuns():
		var details []string
		if unit.IsPod() {
			details = append(details, "by "+unit.Manifest)
		}
		if c.Joins {
			details = append(details, "it joins the cluster that runs")
		}
		c.add(plan.StartMember, plan.Start, plan.Service, name, details...)
	case c.stale || c.Have.RestartPending:
		c.add(plan.RestartMember, plan.Restart, plan.Service, name, c.foreignManifest()...)
	}
}

// foreignManifest tells what somebody else has changed in the manifest that the
// kubelet reads.
func (c *comparison) foreignManifest() []string {
	unit := c.Want.Units[0]
	if !unit.IsPod() || !c.Have.Unit.NeedsReload {
		return nil
	}
	details := []string{"the kubelet runs another manifest than muster's"}
	return append(details, unitDetails(c.Have.Files[unit.Manifest].Text, c.Have.Files[unit.Path].Text, templates.ReadPod)...)
}

// identity plans the cluster record, which is written after the cluster is verified.
func (c *comparison) identity() {
	have := c.Have.Record
	known := c.Record.ClusterID != "" && c.Record.MemberID != ""
	switch {
	case have.ClusterID == "" || have.MemberID == "":
		c.add(plan.WriteIDs, plan.Update, plan.Record, c.Want.Paths.Record, "with the IDs of the cluster and the member")
		c.addGuard(plan.WriteIDs)
	case known && (have.ClusterID != c.Record.ClusterID || have.MemberID != c.Record.MemberID):
		c.add(plan.WriteIDs, plan.Update, plan.Record, c.Want.Paths.Record, arrow("member ID", have.MemberID, c.Record.MemberID))
	}
}
