package heap

import (
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"sync"
)

// processLimit is the most memory that this process may have; 0 if that is not known.
var processLimit = sync.OnceValue(func() uint64 {
	_, limit := Memory(os.DirFS("/"))
	return limit
})

// Tight reports whether the kept bytes exceed a third of the memory that this process may have. The heap
// grows to twice its data before the garbage is collected.
func (r *Room) Tight() bool {
	limit := uint64(givenLimit()) // GOMEMLIMIT
	if l := processLimit(); l != 0 {
		limit = min(limit, l)
	}
	return r.Kept() > int64(limit/3)
}

// Memory returns the resident memory of this process, and the most that it may have: the lowest limit of its
// control groups, or the memory of the machine. Both are 0 on other systems than Linux.
func Memory(root fs.FS) (resident, limit uint64) {
	read := func(name string) string {
		text, _ := fs.ReadFile(root, name) // a file that is missing gives no number
		return string(text)
	}
	limit = kibibytes(read("proc/meminfo"), "MemTotal:")
	for line := range strings.Lines(read("proc/self/cgroup")) {
		var mount string
		var files []string
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		switch {
		case len(parts) == 3 && parts[1] == "": // version 2
			mount, files = "sys/fs/cgroup", []string{"memory.max", "memory.high"} // above the second, the kernel throttles the process
		case len(parts) == 3 && parts[1] == "memory":
			mount, files = "sys/fs/cgroup/memory", []string{"memory.limit_in_bytes"}
		default:
			continue
		}
		for group, last := path.Join("/", parts[2]), false; !last; group, last = path.Dir(group), group == "/" {
			for _, file := range files {
				n, err := strconv.ParseUint(strings.TrimSpace(read(path.Join(mount, group, file))), 10, 64)
				if err == nil {
					limit = min(limit, n)
				}
			}
		}
	}
	return kibibytes(read("proc/self/status"), "VmRSS:"), limit
}

// kibibytes returns the bytes of a line such as "MemTotal: 8000 kB", or 0.
func kibibytes(text, name string) uint64 {
	_, rest, _ := strings.Cut(text, name)
	number, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
	n, _ := strconv.ParseUint(number, 10, 64) // 0 after an error
	return n << 10
}
