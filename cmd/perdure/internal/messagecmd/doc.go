// Package messagecmd has the commands that move messages: pub, sub, and store with its import and
// export.
package messagecmd
