// Package submit replicates rare commands in a group, and waits for their results. It also has the time
// limits for which the parts of a server wait for a group. Batches do not pass here: publishers propose
// them without waiting.
//
// This package is not offered to users, and may change in any version.
package submit
