// Package groupcmd has the commands perdure group and perdure lock.
package groupcmd
