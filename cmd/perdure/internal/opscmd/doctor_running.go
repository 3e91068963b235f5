package opscmd

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Before an upgrade, doctor checks a configuration whose server still runs, and so has its addresses.
//
// The invariant: an address in use passes only if the process that has locked the data directory listens there. That needs no login,
// and works with a server of any version. For example, a new listen_http whose port another program has still fails.

// runningServer is the process that has locked a data directory.
type runningServer struct {
	listeners []*net.TCPAddr // that no key of the configuration has taken yet
	hidden    error          // why they are not known
}

// findRunning returns the server that uses a data directory, or nil.
func findRunning(data string) *runningServer {
	engines, _ := os.ReadDir(data) // a missing directory has no server, and the check of the disk reports other errors
	for _, engine := range engines {
		if pid, locked := lockHolder(filepath.Join(data, engine.Name(), "LOCK")); locked {
			listeners, err := listenersOf(pid)
			return &runningServer{listeners, err}
		}
	}
	return nil
}

// take reports whether the server has an address. Each listener counts once, so that two keys with the same address still collide.
func (s *runningServer) take(addr *net.TCPAddr) bool {
	everywhere := func(ip net.IP) bool { return ip == nil || ip.IsUnspecified() }
	at := slices.IndexFunc(s.listeners, func(l *net.TCPAddr) bool {
		return l.Port == addr.Port && (l.IP.Equal(addr.IP) || everywhere(l.IP) || everywhere(addr.IP))
	})
	if at < 0 {
		return false
	}
	s.listeners = slices.Delete(s.listeners, at, at+1)
	return true
}

// listenersOf returns the TCP addresses at which a process listens. It needs the /proc of Linux, and the rights of the process's user.
func listenersOf(pid int) (list []*net.TCPAddr, _ error) {
	proc := fmt.Sprintf("/proc/%d/", pid)
	files, err := os.ReadDir(proc + "fd")
	if err != nil {
		return nil, err
	}
	open := map[string]bool{}
	for _, f := range files {
		target, err := os.Readlink(proc + "fd/" + f.Name())
		if os.IsPermission(err) {
			return nil, err
		}
		open[target] = true // other errors mean that the process has closed the file
	}
	for _, name := range []string{"net/tcp", "net/tcp6"} {
		table, err := os.ReadFile(proc + name)
		if err != nil && !os.IsNotExist(err) { // a kernel may lack IPv6
			return nil, err
		}
		for line := range strings.Lines(string(table)) {
			const local, state, inode, listening = 1, 3, 9, "0A"
			columns := strings.Fields(line)
			if len(columns) > inode && columns[state] == listening && open["socket:["+columns[inode]+"]"] {
				list = append(list, procAddress(columns[local]))
			}
		}
	}
	return list, nil
}

// procAddress decodes an address such as 0100007F:1CE8. The kernel prints the IP as words of 32 bits in the machine's byte order.
func procAddress(text string) *net.TCPAddr {
	host, port, _ := strings.Cut(text, ":")
	ip, _ := hex.DecodeString(host) // a wrong address matches nothing
	for word := ip; len(word) >= 4; word = word[4:] {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	number, _ := strconv.ParseUint(port, 16, 16)
	return &net.TCPAddr{IP: ip, Port: int(number)}
}
