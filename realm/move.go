package realm

import (
	"fmt"
	"strings"
)

// Move is a service that another server is to run.
type Move struct {
	Cluster, Service string
	From, To         string // servers
}

// ReplaceServers returns a document in which the services are on their new servers.
// inSites has the servers that others replace in their
// sites, each with the new name.
func ReplaceServers(file string, document []byte, moves []Move, inSites map[string]string) ([]byte, error) {
	r, err := Parse(file, document)
	if err != nil {
		return nil, err
	}
	e := renamer{file, r.source.at, strings.SplitAfter(string(document), "\n")}
	for _, m := range moves {
		i := indexOf(r.Clusters, m.Cluster)
		if i < 0 || indexOf(r.Clusters[i].Services, m.Service) < 0 {
			return nil, fmt.Errorf("%s: service %s of cluster %s is not in the definition", file, m.Service, m.Cluster)
		}
		path := fmt.Sprintf("clusters[%d].services[%d].server", i, indexOf(r.Clusters[i].Services, m.Service))
		if err := e.rename(path, m.From, m.To, "the server of service "+m.Service); err != nil {
			return nil, err
		}
	}
	for i, site := range r.Sites {
		for key, servers := range map[string][]string{"servers": site.Servers, "core": site.Core} {
			for j, server := range servers {
				if to, ok := inSites[server]; ok {
					if err := e.rename(fmt.Sprintf("sites[%d].%s[%d]", i, key, j), server, to, "the servers of site "+site.Name); err != nil {
						return nil, err
					}
				}
			}
		}
	}
	return []byte(strings.Join(e.lines, "")), nil
}

// renamer replaces names in the lines of a document.
type renamer struct {
	file  string
	at    map[string]position
	lines []string
}

// rename replaces the name at a path. what describes it in errors.
func (e renamer) rename(path, from, to, what string) error {
	at, ok := e.at[path]
	if !ok || at.line > len(e.lines) {
		return fmt.Errorf("%s: cannot be edited; write %s by hand: %s instead of %s", e.file, what, to, from)
	}
	line := []rune(e.lines[at.line-1])
	before, after := string(line[:min(at.column-1, len(line))]), string(line[min(at.column-1, len(line)):])
	quote := ""
	if strings.HasPrefix(after, `"`) || strings.HasPrefix(after, "'") {
		quote = after[:1]
	}
	rest, found := strings.CutPrefix(after, quote+from+quote)
	if !found {
		return fmt.Errorf("%s:%d:%d: cannot be edited here; write %s by hand: %s instead of %s", e.file, at.line, at.column, what, to, from)
	}
	// Several names may be on one line. Shift the places behind this one.
	e.lines[at.line-1] = before + quote + to + quote + rest
	shift := len([]rune(to)) - len([]rune(from))
	for p, q := range e.at {
		if q.line == at.line && q.column > at.column {
			e.at[p] = position{q.line, q.column + shift}
		}
	}
	return nil
}
