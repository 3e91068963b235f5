#!/bin/sh
# Installs the files of this directory in /etc/perdure, checks the machine, and starts the server.
# Run it again for new certificates or settings. It never restarts a server, and never touches its data.
set -eu
cd "$(dirname "$0")"
place=/etc/perdure
data=/var/lib/perdure
PATH=$PATH:/usr/local/bin

fail() {
	echo "install.sh: $*" >&2
	exit 1
}

[ "$(id -u)" = 0 ] || fail "only root can install; run it with sudo"
command -v perdure >/dev/null || fail "perdure is missing; install its package or its archive first"
[ "$(pwd -P)" != $place ] || fail "this directory is $place itself; move it elsewhere, and run the script there"
if [ -d $data ] && [ -n "$(find $data -mindepth 1 -maxdepth 1 ! -name lost+found)" ]; then
	[ "$(grep '^name:' server.yaml)" = "$(grep -s '^name:' $place/server.yaml)" ] ||
		fail "$data has data, but $place/server.yaml does not name this server, so nothing was changed; check that this is the right machine"
	cmp -s peer-ca.crt $place/peer-ca.crt ||
		fail "the server on this machine has another CA, so nothing was changed; use the directory from which it was installed." \
			"To replace the CA, follow \"Replace the CAs\" in docs/operate/security.md, and copy peer-ca.crt to $place yourself"
fi

id perdure >/dev/null 2>&1 || systemd-sysusers # the archive has not created the user
install -d -m 750 -o root -g perdure $place
install -d -m 700 -o perdure -g perdure $data
for file in server.yaml server.env; do
	if [ -e $file ] && [ -e $place/$file ] && ! cmp -s $file $place/$file; then
		cp -p $place/$file $place/$file.previous
		echo "The former $file is now $place/$file.previous."
	fi
done
for file in *.crt *.key realm.yaml server.yaml server.env; do
	[ -e "$file" ] || continue
	install -m 640 -o root -g perdure "$file" "$place/$file.new"
	mv "$place/$file.new" "$place/$file" # a running server never reads half a file
done
{{- if .BackupDir}}

# The unit lets the server write only to its data directory.
install -d /etc/systemd/system/perdure.service.d
cat >/etc/systemd/system/perdure.service.d/backups.conf <<END
[Unit]
After=remote-fs.target
[Service]
ReadWritePaths=-{{.BackupDir}}
END
[ -d {{.BackupDir}} ] || fail "{{.BackupDir}} is missing; mount it, and let the user perdure write there"
{{- end}}
systemctl daemon-reload

if systemctl --quiet is-active perdure; then
	echo "The server runs already, and takes new certificates by itself. New settings need: systemctl restart perdure"
else
	# The check has the user and the variables of the unit.
	if ! report=$(cd $place && setpriv --reuid perdure --regid perdure --init-groups env -i "PATH=$PATH" \
		sh -ac "[ ! -e server.env ] || . ./server.env; exec perdure doctor --config $place/server.yaml" 2>&1); then
		printf '%s\n' "$report" >&2
		fail "the server was not started; correct that and repeat this command, or accept it with: systemctl enable --now perdure"
	fi
	printf '%s\n' "$report" | grep -E '^note +(production|security)' || true
	systemctl --quiet enable --now perdure
	perdure probe --config $place/server.yaml --live --wait --timeout 2m >/dev/null || fail "the server does not answer; see: journalctl -u perdure"
	echo "The server runs. A new realm is ready when all its servers run."
fi
echo "You can delete $PWD, which has copies of its keys."
