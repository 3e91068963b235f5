// The realm editor and the history.

import assert from 'node:assert/strict';
import {writeFileSync} from 'node:fs';
import {join} from 'node:path';
import {HOSTILE} from '../user.js';

const editor = user => user.field('Realm definition');
const newest = servers => servers.json('realm', 'get');

export async function openEditor(user, servers) {
  await user.open('Overview');
  await user.open('Realm editor');
  await user.region(`Revision ${(await newest(servers)).revision}`).waitFor();
}

export async function edit(user, from, to) {
  const text = await editor(user).inputValue();
  assert.notEqual(text.replace(from, to), text);
  await editor(user).fill(text.replace(from, to));
}

/** Applies a change with the command line, as another operator would. */
export async function applyElsewhere(servers, change, lineEnd = '\n') {
  writeFileSync(join(servers.directory, 'shop.yaml'), change((await newest(servers)).document).replace(/\r?\n/g, lineEnd));
  await servers.cli('realm', 'apply', 'shop.yaml');
}

export async function validateAndApply(user, servers) {
  await openEditor(user, servers);
  await user.refused('Apply', 'Edit it first');
  await user.closeDialog();

  await edit(user, 'prefetch: 64', 'prefech: 64');
  const line = (await editor(user).inputValue()).split('\n').findIndex(text => text.includes('prefech')) + 1;
  await user.page.getByRole('button', {name: `Line ${line},`}).click();
  assert.equal(await editor(user).evaluate(field => document.activeElement === field && field.value.slice(field.selectionStart, field.selectionStart + 7)), 'prefech');
  await user.look('realm-invalid');
  await user.press('Discard edits');
  await user.press('Discard', user.dialog);
  await user.see(/^Valid$/);

  await edit(user, 'prefetch: 64', 'prefetch: 128');
  await edit(user, '      - name: failed\n', `      - name: ${JSON.stringify(HOSTILE)}\n$&`);
  await user.open('Stores');
  await user.open('Realm editor'); // the edits are still there
  await user.press('Plan');
  await user.see('2 changes', user.region('Plan'));
  await user.see(/^Valid$/);
  await user.look('realm-plan');
  const {revision} = await newest(servers);
  await user.press('Apply');
  await user.confirm('Apply', `Applied revision ${revision + 1}.`);
  assert.equal((await servers.json('durable', 'show', 'orders', 'picking')).prefetch, 128);

  await user.open('Stores');
  await user.follow(HOSTILE);
  await user.refused('Browse', 'No endpoint leads to the store');
  await user.closeDialog();
}

export async function conflicts(user, servers) {
  // Another operator applies a file from Windows while the dialog is open.
  await openEditor(user, servers);
  await edit(user, '64MiB', '128MiB');
  await user.press('Apply');
  await user.dialog.waitFor();
  await applyElsewhere(servers, text => text.replace('max_deliveries: 3', 'max_deliveries: 5'), '\r\n');
  await user.press('Apply', user.dialog);
  await user.see('was applied meanwhile', user.dialog);
  assert.deepEqual(await user.dialog.locator('ins').allInnerTexts().then(lines => lines.map(text => text.includes('max_deliveries: 5'))), [true]);
  assert.doesNotMatch((await newest(servers)).document, /128MiB/);
  await user.look('realm-conflict');
  await user.confirm('Merge', 'Merged revision');
  await user.press('Apply');
  await user.confirm('Apply', 'Applied revision');
  assert.match((await newest(servers)).document, /128MiB[^]*max_deliveries: 5/);

  // Both change the same line.
  await edit(user, '128MiB', '256MiB');
  await applyElsewhere(servers, text => text.replace('128MiB', '96MiB'));
  await user.press('Review and merge');
  await user.confirm('Merge', 'Both changed the same lines');
  assert.match(await editor(user).inputValue(), /<<<<<<< yours\n.*256MiB\n=======\n.*96MiB\n>>>>>>> revision/);
  await user.see(/^\d+ errors?$/, user.region('Validation'));
  await user.press('Discard edits');
  await user.press('Discard', user.dialog);
  await user.dialog.waitFor({state: 'detached'});
}

export async function deletions(user, servers) {
  await servers.cli('pub', 'notes', 'one', 'two');
  await servers.cli('realm', 'lock', '--owner', 'ann');
  await openEditor(user, servers);
  await user.see('ann has locked the realm');
  await edit(user, / {6}- name: notes\n( {8}.*\n)+/, '');
  await edit(user, / {2}- \{name: notes, .*\n/, '');
  await user.press('Apply');
  await user.see(/Deletes \d+ stored messages/, user.dialog);
  await user.look('realm-deletes');

  await user.press('Apply', user.dialog);
  assert.equal(await user.field('Delete these messages for good').evaluate(box => box.validity.valueMissing), true);
  await user.field('Delete these messages for good').check();
  await user.press('Apply', user.dialog);
  await user.see('REALM_LOCKED', user.dialog);
  await servers.cli('store', 'show', 'notes');
  await user.field('Apply although ann has locked the realm').check();
  await user.confirm('Apply', 'Applied revision');
  await assert.rejects(servers.cli('store', 'show', 'notes'), /NO_SUCH_STORE/);
  await servers.cli('realm', 'unlock', '--owner', 'ann');
}

export async function historyAndRollback(user, servers) {
  const good = await newest(servers);
  await applyElsewhere(servers, text => text.replace('message_limit: 200', 'message_limit: 300'));
  await user.open('Realm history');
  const shown = user.region(`Revision ${good.revision + 1}`);
  await user.see('message_limit: 200', shown.locator('del'));
  await user.see('message_limit: 300', shown.locator('ins'));
  await user.field('Compare with').selectOption('1');
  await user.look('history');

  await user.press(`Revision ${good.revision}`);
  await user.press('Open in the editor');
  await user.arrived('Realm editor');
  await user.press('Apply');
  await user.dialog.waitFor();
  await user.field('Delete these messages for good').check(); // the lower limit discards messages
  await user.confirm('Apply', `Applied revision ${good.revision + 2}.`);
  assert.equal((await newest(servers)).document, good.document);
}
