// Package tablecmd has the commands of perdure table: a table server, a front end, and a client of
// both. Package client has the tables themselves.
package tablecmd
