package states

import (
	"slices"

	"github.com/perdure/perdure/realm/catalog"
)

// A server with --load decides about a cluster when it first leads it. That can be days after its start, and it is usual during
// a shutdown, because the leader hands over. The server then finds a suspended cluster and a file with the same content, as at a start.
//
// Invariant: a server never loads or resumes an epoch of a cluster from a state that it has saved of that epoch since its start.
//
// For example, shutdown --all --save saves a cluster in memory, and s1 hands over to s2. The cluster stays suspended,
// so it confirms no message that the files lack. The files keep their names for the next start.

// savedHere is a state that this process has written into its state directory.
type savedHere struct {
	cluster uint64
	epoch   uint16
	hash    string
}

// saves notes a state that this server is about to give a name in its directory.
func (l *StartLoads) saves(c *catalog.ClusterView, file, hash string) {
	l.s.dropNote(file)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.own[file] = savedHere{c.ID, c.Epoch, hash}
}

// files returns the state files with which a cluster may begin, as savedFiles does, but without the server's own saves.
func (l *StartLoads) files(cluster string) (list []*savedFile, bad []string) {
	list, bad = l.s.savedFiles(cluster)
	v, _ := l.s.options.Realm()
	if v == nil || v.Cluster(cluster) == nil {
		return list, bad
	}
	c := v.Cluster(cluster)
	l.mu.Lock()
	defer l.mu.Unlock()
	isOwn := func(f *savedFile) bool { return l.own[f.name] == savedHere{c.ID, c.Epoch, f.manifest.StateHash} }
	return slices.DeleteFunc(list, isOwn), bad
}
