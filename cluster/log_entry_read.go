package cluster

// ReadEntry returns the cluster time and the commands of an entry's data. It returns false for an entry of another kind.
func ReadEntry(data []byte) (stamp int64, commands [][]byte, ok bool) {
	var o opened
	err := o.open(data)
	return o.stamp, o.commands, err == nil
}
