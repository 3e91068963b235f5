package heap

import (
	"io/fs"
	"math"
	"os"
	"strconv"
	"strings"
	"syscall"

	"github.com/bytedance/gopkg/lang/dirtmake"
)

// reserveHuge allocates a block of n bytes, asks the kernel to back it with huge pages,
// and frees it untouched, so that the heap can use it. It does nothing unless huge pages
// serve, no administrator has set GOMEMLIMIT, and the kernel grants that much address space.
func reserveHuge(n int64) bool {
	if !hugePagesServe(os.DirFS("/")) || givenLimit() != math.MaxInt64 {
		return false
	}
	// The runtime gives up the process where it is refused memory: ask first.
	probe, err := syscall.Mmap(-1, 0, int(n), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil || syscall.Munmap(probe) != nil {
		return false
	}
	return adviseHuge(dirtmake.Bytes(int(n), int(n))) == nil // not cleared, so not touched
}

// hugePagesServe reports whether the administrator has left the choice of huge pages to programs,
// and a program that asks for them need not wait. Unless defrag is defer or never, such a program
// stands still while the kernel compacts memory. So then the kernel must have free huge pages.
func hugePagesServe(root fs.FS) bool {
	read := func(path string) string {
		text, _ := fs.ReadFile(root, path) // a missing file has no choice, and no free pages
		return string(text)
	}
	const settings = "sys/kernel/mm/transparent_hugepage/"
	if !strings.Contains(read(settings+"enabled"), "[madvise]") {
		return false
	}
	if defrag := read(settings + "defrag"); strings.Contains(defrag, "[defer]") || strings.Contains(defrag, "[never]") {
		return true
	}
	size, err := strconv.ParseInt(strings.TrimSpace(read(settings+"hpage_pmd_size")), 10, 64)
	return err == nil && freeInBlocks(read("proc/buddyinfo"), size) >= baseBytes
}

// freeInBlocks returns the bytes of the free blocks that have at least a size. A line of buddyinfo
// names a zone in four words, and then counts the free blocks of 1, 2, 4 and more pages.
func freeInBlocks(buddyinfo string, least int64) (free int64) {
	for line := range strings.Lines(buddyinfo) {
		words := strings.Fields(line)
		for order, word := range words[min(4, len(words)):] {
			size := int64(os.Getpagesize()) << order
			if blocks, err := strconv.ParseInt(word, 10, 64); err == nil && size >= least {
				free += blocks * size
			}
		}
	}
	return free
}

// adviseHuge asks for huge pages for a block, which begins at a page as all large
// blocks do.
func adviseHuge(block []byte) error { return syscall.Madvise(block, syscall.MADV_HUGEPAGE) }
