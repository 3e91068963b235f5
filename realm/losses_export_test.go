package realm

// Exported returns deletions with only their exported fields, so that tests of other packages can compare them.
func Exported(list []Deletion) []Deletion {
	for i := range list {
		list[i].keepsRefusing, list[i].keepsFailed = 0, false
	}
	return list
}
