// Package findings has the warnings and problems of a status as data. Programs decide by the kind of a finding, and
// only show its text. For example, perdure doctor gives other advice about a quorum if a finding is [DiskHung].
//
// Users see the kinds, so they never change. docs/reference/json-output.md explains each one.
package findings
