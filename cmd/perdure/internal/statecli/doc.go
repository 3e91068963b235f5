// Package statecli opens, reads and exports state files for the commands, also from backups and buckets.
package statecli
