// The users of the realm definition, and what each may do.

import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {href} from '../lib/route.js';
import {loaded} from '../parts/problem.js';
import {Listing} from '../parts/table.js';
import {card, empty, heading} from '../parts/widgets.js';

export function usersPage(page) {
  const users = new Listing(page, '/users', {order: '', limit: 25});
  const none = secured => !secured
    ? empty('Everyone who can connect may do everything', ['Add the section ', h('code', 'security'), ' in the ', h('a', {href: href('realm')}, 'realm editor'), '.'])
    : users.search ? empty('No users found', 'No user or role has this text in its name.') : empty('No users', 'The realm definition lists none.');
  return {
    title: 'Users',
    view: () => [
      heading('Users', {about: 'The users that the realm definition lists. A token can name further roles.', actions: users.searchField('Search users or roles')}),
      loaded(users.rows, data => card({}, users.table(data.total, {
        label: 'Users', rows: data.users, key: user => user.name, columns: COLUMNS, empty: none(data.secured),
      }))),
    ],
  };
}

const COLUMNS = [
  {title: 'User', cell: u => u.name},
  {title: 'Roles', kind: 'text', cell: u => format.names(u.roles) || h('span.muted', 'none')},
  {title: 'May', kind: 'text most', cell: u => u.grant_count === 0 ? h('span.muted', 'nothing') : h('ul', u.allow.map(grant),
    u.grant_count > u.allow.length && h('li.muted', `and ${format.number(u.grant_count - u.allow.length)} more`))},
];

function grant(g) {
  const objects = ['endpoints', 'stores', 'clusters'].filter(kind => g[kind]).map(kind => `the ${kind} ${format.names(g[kind], 10)}`);
  const role = g.role && h('span.muted', `, by the role ${g.role}`);
  if (g.vhost) {
    const rights = ['configure', 'write', 'read'].filter(right => g[right]).map(right => [`, ${right} `, h('code', g[right])]);
    return h('li', `connect to the virtual host ${g.vhost}`, rights, role);
  }
  return h('li', g.may.join(', '), objects.length > 0 && ` on ${objects.join('; ')}`, role);
}
