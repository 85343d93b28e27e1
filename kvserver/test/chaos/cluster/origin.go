package cluster

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
)

// origin returns the owner of a connection, and remembers it for the member ID in the opening line:
// asking the kernel takes longer with every socket of the machine.
func (c *Cluster) origin(conn net.Conn, opening []byte) (string, error) {
	var id uint64
	_, _ = fmt.Sscanf(string(opening), "%s %x %x", new(string), new(uint64), &id) // 0 for a member that joins
	known, _ := c.names.Load(id)
	if name, ok := known.(string); ok {
		return name, nil
	}
	name, err := c.owner(conn)
	if err == nil && id != 0 {
		c.names.Store(id, name)
	}
	return name, err
}

// owner tells which member has made a connection. All members connect from the
// same address, so the kernel is asked whose socket it is.
func (c *Cluster) owner(conn net.Conn) (string, error) {
	socket, err := socketOf(conn.RemoteAddr().String(), conn.LocalAddr().String())
	if err != nil {
		return "", err
	}
	for _, m := range c.Members() {
		if pid := m.pid(); pid != 0 && holds(pid, socket) {
			return m.Name, nil
		}
	}
	return "", errors.New("the connection belongs to no member")
}

// socketOf returns the inode of the socket that connects local to remote.
func socketOf(local, remote string) (string, error) {
	table, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		return "", err
	}
	a, err := kernelAddress(local)
	if err != nil {
		return "", err
	}
	b, err := kernelAddress(remote)
	if err != nil {
		return "", err
	}
	_, line, found := strings.Cut(string(table), ": "+a+" "+b+" ")
	fields := strings.Fields(line)
	if !found || len(fields) < 7 {
		return "", fmt.Errorf("no socket connects %s to %s", local, remote)
	}
	return "socket:[" + fields[6] + "]", nil
}

// kernelAddress is an address as /proc/net/tcp has it on a little-endian machine.
func kernelAddress(address string) (string, error) {
	parsed, err := netip.ParseAddrPort(address)
	if err != nil {
		return "", err
	}
	ip := parsed.Addr().Unmap().As4()
	host := binary.BigEndian.AppendUint32(nil, binary.LittleEndian.Uint32(ip[:]))
	port := binary.BigEndian.AppendUint16(nil, parsed.Port())
	return strings.ToUpper(hex.EncodeToString(host) + ":" + hex.EncodeToString(port)), nil
}

func holds(pid int, socket string) bool {
	dir := fmt.Sprintf("/proc/%d/fd", pid)
	descriptors, err := os.ReadDir(dir)
	if err != nil {
		return false
	}
	for _, descriptor := range descriptors {
		if target, err := os.Readlink(filepath.Join(dir, descriptor.Name())); err == nil && target == socket {
			return true
		}
	}
	return false
}
