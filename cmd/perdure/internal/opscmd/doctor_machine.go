package opscmd

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

const (
	// slowFsync and tooSlowFsync judge the median time of an fsync. With durability sync, every
	// confirmation waits for one.
	slowFsync    = 10 * time.Millisecond
	tooSlowFsync = 100 * time.Millisecond
	// A disk needs leastRoom. It also needs a tenth of its size, up to ampleRoom.
	leastRoom = 1 << 30
	ampleRoom = 10 << 30
	// leastFiles is the least limit of open files. Clients get half of it.
	leastFiles = 4096
	// renewBefore is how long before its end a certificate needs attention.
	renewBefore = 30 * 24 * time.Hour
)

const plainAdvice = "if others can read that traffic, change the programs to TLS, and remove --plain-logins"

// machine checks one server, which runs or is about to start.
func (r *report) machine(m *perdurepb.DiagnoseResponse, now time.Time) {
	r.listeners(m)
	if m.PlainLogins != "" {
		r.add("security", note, m.Server, plainAdvice,
			"these networks may send passwords without TLS: %s", m.PlainLogins)
	}
	if m.OneAuthority {
		r.add("security", warning, m.Server, "give --peer-tls-ca a CA that signs only the certificates of servers",
			"one CA vouches for servers and for clients, so whoever gets a certificate with the name of a server can pass for it")
	}
	for _, why := range m.Issuers {
		r.add("security", warning, m.Server, "check the issuer, and the server's --issuer-ca and --issuer-tokens; the next token makes the server ask again",
			"it could not read the keys of the issuer %s", why)
	}
	for _, c := range m.Certificates {
		r.certificate(m.Server, c.File, time.Unix(c.Expires, 0), now)
	}
	r.fsync(m)
	switch free := cli.BytesText(m.DiskFreeBytes) + " of " + cli.BytesText(m.DiskBytes); {
	case m.DiskBytes == 0:
	case m.DiskFreeBytes < max(leastRoom, min(m.DiskBytes/10, ampleRoom)):
		r.add("disk", warning, m.Server, "make room or enlarge the disk: clusters refuse messages when their disks are full", "only %s are free for %s", free, m.Data)
	default:
		r.add("disk", fine, m.Server, "", "%s are free", free)
	}
	switch {
	case m.OpenFiles == 0:
	case m.OpenFiles < leastFiles:
		r.add("files", warning, m.Server, "raise it to 65536 or more: ulimit -n, or LimitNOFILE of systemd", "the limit of open files is %s, and clients get half of it", cli.Grouped(m.OpenFiles))
	default:
		r.add("files", fine, m.Server, "", "the limit of open files is %s", cli.Grouped(m.OpenFiles))
	}
}

func (r *report) fsync(m *perdurepb.DiagnoseResponse) {
	if m.DiskHangs {
		r.add("fsync", broken, m.Server, "check that disk, and its other load", "%s: %s", m.Data, m.DiskProblem)
		return
	}
	if m.DiskProblem != "" || len(m.Fsyncs) == 0 {
		r.add("fsync", broken, m.Server, "check that the directory or its parent exists, its owner, and the disk", "cannot write to %s: %s", m.Data, m.DiskProblem)
		return
	}
	times := slices.Sorted(slices.Values(m.Fsyncs))
	median, slowest := time.Duration(times[len(times)/2]), time.Duration(times[len(times)-1])
	result, advice := fine, ""
	if median >= slowFsync {
		result, advice = note, "with durability sync, every confirmation waits that long; put the data on a local SSD that has no other load"
	}
	if median >= tooSlowFsync {
		result = warning
	}
	r.add("fsync", result, m.Server, advice, "median %v, slowest %v of %s", rounded(median), rounded(slowest), cli.CountOf(len(times), "write"))
}

func (r *report) listeners(m *perdurepb.DiagnoseResponse) {
	var open []string
	plain := false
	for _, l := range m.Listeners {
		if plain = plain || l.Plain; l.Plain && exposed(l.Address) {
			open = append(open, l.Name)
		}
		if host, _, err := net.SplitHostPort(l.Advertised); err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
			r.add("config", warning, m.Server, "give --advertise-"+l.Name+" an address that others can reach", "others are told the address %s, which means their own machine", l.Advertised)
		}
	}
	switch {
	case len(open) > 0 && m.PlainLogins != "" && !slices.Contains(open, "peer"):
		// The operator has chosen clients without TLS, as in a single container. Peers have no login, so only TLS protects their port.
		r.add("security", note, m.Server, plainAdvice, "other machines can connect without TLS (listeners: %s)", strings.Join(open, ", "))
	case len(open) > 0:
		r.add("security", warning, m.Server, "create certificates with perdure tls, and remove --insecure", "other machines can connect without TLS (listeners: %s)", strings.Join(open, ", "))
	case plain:
		r.add("security", note, m.Server, "create certificates with perdure tls before other machines connect", "no TLS is required, but only on loopback")
	}
}

// exposed reports whether other machines may reach an address.
func exposed(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	ip, err := netip.ParseAddr(host)
	return host != "localhost" && (err != nil || !ip.IsLoopback())
}

func (r *report) certificate(server, file string, end, now time.Time) {
	const advice = "issue a new one and replace the file; servers read it without a restart"
	switch day := end.UTC().Format(time.DateOnly); {
	case !now.Before(end):
		r.add("certificates", broken, server, advice, "%s expired on %s", file, day)
	case end.Sub(now) <= renewBefore:
		r.add("certificates", warning, server, advice, "%s expires on %s", file, day)
	default:
		r.add("certificates", fine, server, "", "%s is valid until %s", file, day)
	}
}
