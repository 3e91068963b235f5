package routing

import (
	"slices"
	"strings"
)

// node is a place in the tree of a topic exchange's patterns. Each word of a pattern leads one step down.
type node struct {
	next    map[string]*node
	targets targets // of the patterns that end here
	many    bool    // its word is #, which stands for any number of words
}

// words appends the words of a key or a pattern. The empty key has none.
func words(key string, dst []string) []string {
	if key == "" {
		return dst
	}
	return slices.AppendSeq(dst, strings.SplitSeq(key, "."))
}

// count adds a binding, or with a negative n removes it and the nodes that only it needs.
func (at *node) count(pattern []string, to Target, n int) {
	if len(pattern) == 0 {
		at.targets.add(to, n)
		return
	}
	word := pattern[0]
	if at.next[word] == nil {
		if at.next == nil {
			at.next = map[string]*node{}
		}
		at.next[word] = &node{many: word == "#"}
	}
	below := at.next[word]
	if below.count(pattern[1:], to, n); len(below.next) == 0 && len(below.targets) == 0 {
		delete(at.next, word)
	}
}

// place is a node together with the number of words that have led there.
type place struct {
	*node
	read int
}

// match appends the targets of the patterns that match a key. It visits each place once, so patterns such as #.#.# stay cheap.
func (at *node) match(dst []Target, keys []string) []Target {
	ended := map[*node]bool{}
	for _, text := range keys {
		key, seen := words(text, make([]string, 0, 8)), map[place]bool{}
		for todo := append(make([]place, 0, 16), place{at, 0}); len(todo) > 0; {
			p := todo[len(todo)-1]
			if todo = todo[:len(todo)-1]; p.node == nil || p.many && seen[p] {
				continue
			}
			if p.many { // only these nodes have two ways to one place
				seen[p] = true
			}
			todo = append(todo, place{p.next["#"], p.read})
			if p.read == len(key) {
				if !ended[p.node] {
					dst, ended[p.node] = p.targets.appendTo(dst), true
				}
				continue
			}
			if p.many {
				todo = append(todo, place{p.node, p.read + 1})
			}
			if word := key[p.read]; word != "*" && word != "#" {
				todo = append(todo, place{p.next[word], p.read + 1})
			}
			todo = append(todo, place{p.next["*"], p.read + 1})
		}
	}
	return dst
}
