package diagnosis

import (
	"cmp"
	"errors"
	"fmt"

	"muster/provision/hint"
)

// NoLogin is an SSH server to which muster could not log in. Hosts that fail in the same way have the same Cause.
type NoLogin struct{ Server, Cause string }

// LoginError is the error of the facts of such a host.
type LoginError struct {
	NoLogin
	Err error
}

func (e *LoginError) Error() string { return e.Err.Error() }
func (e *LoginError) Unwrap() error { return e.Err }

func unreachableHosts(c *cluster) (found Findings) {
	for _, h := range c.unreachable() {
		if h.Facts.FailedFor(CommandFailed) {
			found = append(found, unreadHost(h))
		} else {
			found = append(found, unreachableHost(c, h))
		}
	}
	return found
}

// unreadHost is a host that answers. Nothing suggests that its machine is lost.
func unreadHost(h host) Finding {
	f := failedIn(h.Name, &Host{Facts: h.Facts})[0].finding()
	f.Warning = false
	if h.works() {
		f.Remedy += "; the member on this host works"
	}
	return f
}

func unreachableHost(c *cluster, h host) Finding {
	f := Finding{Where: h.Name, Code: HostUnreachable, What: h.Facts.Reason(), Needs: Machine, Next: status}
	if refused, ok := errors.AsType[*LoginError](h.Facts.Err()); ok {
		f.NoLogin = refused.NoLogin
	}
	switch fix := hint.Of(h.Facts.Err()); {
	case h.works():
		f.Remedy = cmp.Or(fix, "repair the SSH access") + "; the member on this host works"
	case c.Setup.Stacked && len(c.examined) > 0: // a new node needs kubeadm, and so a cluster that serves
		f.Remedy = cmp.Or(fix, "start the machine, or enter its new address") +
			"; if the machine is lost, delete it from the inventory and run muster status again"
	case fix != "":
		f.Remedy = fix + "; if the machine is lost, enter a new one in the inventory and run muster status again"
	default:
		f.Remedy = "start the machine; if it is lost or has a new address, enter the new one in the inventory and run muster status again"
	}
	if h.Facts.FailedFor(HostKeyChanged) && !h.Answers() {
		f.Remedy = "first check that no second machine has this address (arping shows two answers then); otherwise " + f.Remedy
	}
	if h.contact.silent > 0 {
		const silent = "; the leader has no contact with its member either"
		f.What += silent
		f.NoLogin.Cause += silent
	}
	return f
}

// offlineWorkstation gives one finding if no packet reaches any host. They rarely fail all at once.
func offlineWorkstation(c *cluster) Findings {
	silent := only(c.hosts, func(h host) bool { return h.Facts.FailedFor(NoRoute) && !h.Answers() })
	if len(c.hosts) < 2 || len(silent) < len(c.hosts) || len(c.apiServers) > 0 {
		return nil
	}
	return Findings{{
		Where: Cluster, Code: HostUnreachable, Needs: Machine, Next: status,
		What: fmt.Sprintf("this workstation reaches none of the %d hosts (%s)", len(c.hosts), c.hosts[0].Facts.Reason()),
		Remedy: "check the network of this workstation first: its VPN, routes, DNS and bastion; if that works, start the machines; " +
			"if they are lost, enter new ones in the inventory and run muster status again",
	}}
}

// byOfflineWorkstation hides what only follows from that finding.
func byOfflineWorkstation(_ *cluster, higher, f Finding) bool {
	follows := f.Code == HostUnreachable || f.Code == NotRead && (f.Needs == Machine || f.Where != Cluster)
	return follows && higher.Code == HostUnreachable && higher.Where == Cluster
}
