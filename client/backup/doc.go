// Package backup copies a whole realm to a directory, and restores it to other servers: the
// realm definition and the state of every cluster.
//
//	Create ─▶ directory ─▶ Read ─▶ Backup ─┬─ Verify
//	                                       └─ Restore
//
// The commands "perdure backup" and "perdure restore" use this package, so each reads what
// the other has written. CreateIn and ReadIn take a [Folder] in place of a directory.
//
// # What is guaranteed
//
// A backup contains every message that was confirmed before Create began, except for the gaps that
// its manifest lists. Clients continue meanwhile. Each cluster is captured at its own entry of its
// log. For one consistent point, suspend all clusters first. Each file has the stores and durables of the
// definition, also if its cluster has not adopted that yet. Create waits for a store that is being copied
// to another storage class, and proves the files with Verify before it writes the manifest.
//
// After a restoration, each link continues without a lost or repeated message. For that, Create copies sources
// before their destinations, and pauses the links for which an order is not enough. It then compares the files of
// the two ends of each link, and lists a difference as a gap.
//
// A directory is a backup only when it is complete. If Create fails, call it again with the same
// directory. Two programs do not write to the same directory at a time.
//
// Restore checks the files, the servers and the clusters before it changes anything. It never overwrites
// messages. If it fails before the end, call it again: it continues. Clusters accept messages when all of
// them are loaded.
//
// # What it does not do
//
// The package does not copy a single cluster: see SaveCluster and LoadCluster of package client. It
// deletes no old backups.
//
// # Format
//
// The directory has only files with bare names:
//
//	manifest.json    the list of the other files, written last
//	realm.yaml       the realm definition, as it was applied
//	users.json       the users with the hashes of their passwords, if there are any; keep it secret
//	CLUSTER.state    a state file for each cluster: see package store/statefile
//
// A file name has 1 to 100 of the characters A-Z, a-z, 0-9, dot, underscore and hyphen, and begins
// with a letter or a digit. The state file of a cluster whose name does not fit, or differs from another
// only in case, is cluster-N.state, where N is the cluster's position in the definition. Readers take
// all names from the manifest, and ignore other files. While a file is being written, its name begins with
// a dot and ends with ".new".
//
// Until the backup is complete, the directory also has incomplete-backup.txt. It is written before the files
// that it lists. Its first line says, for people, what the directory holds. Each further line is the name of a
// file that the next backup may replace, and ends with a line feed.
//
// manifest.json is UTF-8 JSON of at most 16 MiB. It is one object:
//
//	format             5; manifest.go lists the earlier formats
//	perdure_version    the version of Perdure that made the backup, for people
//	made               the time when the backup began, RFC 3339 in UTC
//	realm              the name of the realm
//	realm_revision     the revision of the definition
//	realm_file         an object for realm.yaml: file, bytes and sha256, as below
//	realm_doubt        only if no majority of the core servers confirmed that revision: why, for people
//	users_file         only if there are users: an object for users.json, like realm_file
//	clusters           an array with an object for each copied cluster:
//	  name             the name of the cluster
//	  file             the name of its state file
//	  bytes            the size of the file
//	  sha256           the SHA-256 of the file, in hex
//	  applied          the index of the log entry at which the state was captured
//	  state_hash       the state hash in the file's own manifest
//	  messages         how many messages the file has
//	  from_service     only if the cluster had no leader: the service that was copied
//	missing_clusters   only if there are any: an array with an object for each omitted cluster:
//	  name             the name of the cluster
//	  why              the reason, for people
//	link_gaps          only if links would lose messages: an array of texts, for people
//
// A backup has a gap if it has realm_doubt or link_gaps, or if a cluster has from_service or is in missing_clusters. Each
// cluster of the definition is in one of the two arrays. Readers refuse a format above the one that they know,
// and keys that they do not know. So a new key needs a new format.
package backup
