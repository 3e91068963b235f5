// Package realmcmd has the commands of perdure realm. They validate, plan and apply the realm
// definition, and show which messages a change would delete.
package realmcmd
