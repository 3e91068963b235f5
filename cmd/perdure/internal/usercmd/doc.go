// Package usercmd has the commands of perdure user. They manage the users with passwords.
package usercmd
