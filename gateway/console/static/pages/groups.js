// Fault-tolerant groups and locks. The first member of each is the active one, or the holder.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {href} from '../lib/route.js';
import {loaded, warnings} from '../parts/problem.js';
import {Pages, table} from '../parts/table.js';
import {badge, card, empty, heading} from '../parts/widgets.js';

export function groupsPage({live}) {
  function list({kind, title, columns, none}) {
    const pages = new Pages(25, () => source.refresh());
    const source = live(() => api.peek(`/${kind}`, {offset: pages.offset, limit: pages.limit}), 3000);
    return () => loaded(source, data => [warnings(data.warnings), card({title, badges: badge('plain', format.number(data.total))},
      table({label: title, rows: data[kind], key: row => JSON.stringify([row.cluster, row.name]), columns, empty: none}),
      pages.footer(data.total))]);
  }

  const groups = list({
    kind: 'groups', title: 'Groups', none: empty('No groups', 'A group appears when its first member joins.'),
    columns: [name('Group'), first('Active member'), others('Standing by'), {title: 'Unfinished messages', kind: 'text', cell: work}, TOKEN],
  });
  const locks = list({
    kind: 'locks', title: 'Locks', none: empty('No locks', 'A lock appears while a client holds it.'),
    columns: [name('Lock'), first('Holder'), others('Waiting'), TOKEN],
  });
  return {
    title: 'Groups and locks',
    view: () => [heading('Groups and locks', {about: 'A group has one active member, and a lock has one holder. The others take over in turn.'}), groups(), locks()],
  };
}

const clientOf = member => member.client || member.client_id;

const name = title => ({title, cell: row => [row.name, h('small', `in ${row.cluster}`)]});

const first = title => ({title, kind: 'text', cell: ({members}) => !members?.length ? 'none' : [
  clientOf(members[0]), ' ', !members[0].connected && badge('warning', 'Not connected'),
  h('small', [`joined ${format.dateTime(members[0].since)}`, members[0].descriptor].filter(Boolean).join(' · ')),
]});

const others = title => ({title, kind: 'text', cell: ({members}) => format.names((members ?? []).slice(1).map(clientOf)) || 'none'});

const TOKEN = {title: 'Fencing token', kind: 'number double', cell: row => h('code', row.token)};

function work(group) {
  if (!group.work?.length) return 'none';
  return h('ul', group.work.map(({store, durable, messages}) => h('li', `${format.number(messages)} in `, h('a', {href: href('durable', {store, name: durable})}, durable))));
}
