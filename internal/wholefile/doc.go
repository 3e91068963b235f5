// Package wholefile writes files atomically: a file exists completely or not at
// all. Until it is complete and would survive a power loss, it has a temporary
// name.
//
// [Replace] is the plain form. [Create] also excludes other writers, and keeps the
// previous file of the same name as a backup. It stays inside an [os.Root]: no name
// and no link can lead out of it.
package wholefile
