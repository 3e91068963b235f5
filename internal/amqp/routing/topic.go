package routing

import (
	"slices"
	"strings"
)

// node is a place in the tree of a topic exchange's patterns. A node for each word would take a hundred times the memory of a long pattern.
//
// So below the root, a node exists only where a pattern ends or where patterns part. A binding then adds at most two nodes.
// For example, a.b.c and a.b.*.d make the node "a.b.", with "c." and "*.d." below it.
type node struct {
	path    string           // the words that lead here from the node above, each with a dot behind it
	next    map[string]*node // by the first word of their path
	targets targets          // of the patterns that end here
}

// words appends the words of a key or a pattern. The empty key has none.
func words(key string, dst []string) []string {
	if key == "" {
		return dst
	}
	return slices.AppendSeq(dst, strings.SplitSeq(key, "."))
}

// pathOf returns a pattern in the form of a path.
func pathOf(pattern string) string {
	if pattern == "" {
		return ""
	}
	return pattern + "."
}

func firstWord(path string) string { return path[:strings.IndexByte(path, '.')] }

// commonPath returns the length of the words with which two paths begin.
func commonPath(a, b string) (n int) {
	for i := 0; i < min(len(a), len(b)) && a[i] == b[i]; i++ {
		if a[i] == '.' {
			n = i + 1
		}
	}
	return n
}

// attach puts a node below this one, in the place of any other with the same first word.
func (at *node) attach(below *node) {
	if at.next == nil {
		at.next = map[string]*node{}
	}
	at.next[firstWord(below.path)] = below
}

// count adds a binding, or with a negative n removes it and the nodes that only it needs.
func (at *node) count(path string, to Target, n int) {
	if path == "" {
		at.targets.add(to, n)
		return
	}
	below := at.next[firstWord(path)]
	if below == nil {
		below = &node{path: path}
		at.attach(below)
	} else if common := commonPath(path, below.path); common < len(below.path) {
		rest := below
		below = &node{path: rest.path[:common]}
		rest.path = rest.path[common:]
		below.attach(rest)
		at.attach(below)
	}
	below.count(path[len(below.path):], to, n)
	if !below.targets.empty() || len(below.next) > 1 {
		return
	}
	delete(at.next, firstWord(path))
	for _, only := range below.next {
		only.path = below.path + only.path
		at.attach(only)
	}
	if len(at.next) == 0 {
		at.next = nil
	}
}

// match appends the targets of the patterns that match one of some keys.
func (at *node) match(dst []Target, keys []string, budget *Budget) []Target {
	ends := make([]*node, 0, 8)
	seen := map[*node]bool{}
	for _, text := range keys {
		key := words(text, make([]string, 0, 8))
		if !budget.spend(len(key)) {
			break
		}
		ends = at.search(ends[:0], key, make([]int, 1, 64), budget)
		for _, end := range ends {
			if !seen[end] {
				dst, seen[end] = end.targets.appendTo(dst), true
			}
		}
	}
	return dst
}

// search appends the nodes, from this one down, at which a pattern ends that matches a key. It visits each node once, so #.#.# stays cheap.
//
// read has, ascending, each number of the key's words for which the nodes above can stand. search uses its spare capacity.
func (at *node) search(ends []*node, key []string, read []int, budget *Budget) []*node {
	if at == nil || !budget.spend(2*lookupSteps+len(read)) {
		return ends
	}
	read = append(read[len(read):], read...)
	for path := at.path; path != ""; {
		word := firstWord(path)
		path, read = path[len(word)+1:], advance(read, word, key)
		if len(read) == 0 || !budget.spend(len(read)) {
			return ends
		}
	}
	if read[len(read)-1] == len(key) && !at.targets.empty() {
		ends = append(ends, at)
	}
	if at.next == nil || !budget.spend(lookupSteps*len(read)) {
		return ends
	}
	for i, n := range read {
		if n == len(key) || key[n] == "*" || key[n] == "#" {
			continue
		}
		same := func(earlier int) bool { return key[earlier] == key[n] }
		if below := at.next[key[n]]; below != nil && budget.spend(i) && !slices.ContainsFunc(read[:i], same) {
			ends = below.search(ends, key, read, budget)
		}
	}
	ends = at.next["*"].search(ends, key, read, budget)
	return at.next["#"].search(ends, key, read, budget)
}

// advance returns how many words of a key can be read after one more word of a pattern. It overwrites read, which is not empty.
func advance(read []int, word string, key []string) []int {
	after := read[:0]
	if word == "#" {
		for n := read[0]; n <= len(key); n++ {
			after = append(after, n)
		}
		return after
	}
	for _, n := range read {
		if n < len(key) && (word == "*" || word == key[n]) {
			after = append(after, n+1)
		}
	}
	return after
}
