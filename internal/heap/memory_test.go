package heap

import (
	"runtime/debug"
	"testing"
	"testing/fstest"
)

func TestMemoryLimitIsTheLowestOne(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  uint64
	}{
		"no limit":    {map[string]string{"proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/memory.max": "max\n"}, 8000 << 10},
		"of a parent": {map[string]string{"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "9000\n", "sys/fs/cgroup/a/memory.max": "5000\n"}, 5000},
		"throttled":   {map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "max\n", "sys/fs/cgroup/memory.high": "4000\n"}, 4000},
		"a container": {map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "6000\n"}, 6000},
		"version 1":   {map[string]string{"proc/self/cgroup": "5:cpu:/x\n4:memory:/docker/x\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "7000\n"}, 7000},
	} {
		root := fstest.MapFS{"proc/meminfo": {Data: []byte("MemTotal:    8000 kB\nMemFree: 1 kB\n")}, "proc/self/status": {Data: []byte("VmHWM:\t 9 kB\nVmRSS:\t   3 kB\n")}}
		for file, text := range c.files {
			root[file] = &fstest.MapFile{Data: []byte(text)}
		}
		if resident, limit := Memory(root); resident != 3<<10 || limit != c.want {
			t.Errorf("%s: %d of %d bytes, want 3072 of %d", name, resident, limit, c.want)
		}
	}
	if resident, limit := Memory(fstest.MapFS{}); resident+limit != 0 {
		t.Errorf("another system: %d of %d bytes", resident, limit)
	}
}

func TestRoomIsTightAtAThirdOfTheLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(90 << 20))
	r := NewRoom(nil)
	for kept, want := range map[int64]bool{29 << 20: false, 31 << 20: true} {
		if r.kept.Store(kept); r.Tight() != want {
			t.Errorf("with %d bytes kept: tight is %v", kept, !want)
		}
	}
}
