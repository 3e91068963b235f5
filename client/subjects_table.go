package client

import (
	"strings"
	"sync"
	"time"
)

// subjectTable has the patterns of the endpoints that the client has used in the last routeAge. So the definition
// bounds its size, however many subjects a program has. It may be outdated: the leader checks each subject.
type subjectTable struct {
	mu struct {
		sync.RWMutex
		root  *subjectNode // nil if the table is empty
		since time.Time
	}
}

// subjectNode stands for the patterns that begin with the same parts.
type subjectNode struct {
	endpoint string                  // of the pattern that ends here, or ""
	next     map[string]*subjectNode // by the next part, which may be a wildcard
}

// find returns the endpoint of a valid subject, or "".
func (t *subjectTable) find(subject string) string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.empty() {
		return ""
	}
	return t.mu.root.find(subject)
}

// empty reports whether the table has nothing that is young enough. The age matters if the cluster of a former
// endpoint is down, because then no leader refuses the subject. The caller holds the lock.
func (t *subjectTable) empty() bool { return t.mu.root == nil || time.Since(t.mu.since) >= routeAge }

func (n *subjectNode) find(subject string) string {
	part, rest, more := strings.Cut(subject, ".")
	for _, key := range [...]string{part, "*", ">"} {
		next := n.next[key]
		if next == nil {
			continue
		}
		endpoint := next.endpoint
		if more && key != ">" {
			endpoint = next.find(rest)
		}
		if endpoint != "" {
			return endpoint
		}
	}
	return ""
}

func (t *subjectTable) add(endpoint string, patterns []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.empty() {
		t.mu.root, t.mu.since = new(subjectNode), time.Now()
	}
	for _, pattern := range patterns {
		n := t.mu.root
		for part := range strings.SplitSeq(pattern, ".") {
			if n.next == nil {
				n.next = map[string]*subjectNode{}
			}
			if n.next[part] == nil {
				n.next[part] = new(subjectNode)
			}
			n = n.next[part]
		}
		n.endpoint = endpoint
	}
}

func (t *subjectTable) forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.root = nil
}
