// The policies of a virtual host.

import {HOSTILE} from '../user.js';
import {addVirtualHosts} from './amqp.js';

export async function policies(user, servers) {
  await addVirtualHosts(servers);
  await user.open('Queues');
  await user.follow('Policies');
  await user.press('Add a policy');
  await user.field('Name', user.dialog).fill(HOSTILE);
  await user.field('Pattern', user.dialog).fill('^amq\\.match$');
  await user.field('Definition', user.dialog).fill('{"alternate-exchange": "amq.fanout"}');
  await user.press('Show the plan', user.dialog);
  await user.see('This changes 0 queues and 1 exchange.', user.dialog);
  await user.confirm('Apply', 'is created');
  await user.row(HOSTILE).waitFor();
  await user.look('policies');
  await user.press(`Delete ${HOSTILE}`);
  await user.confirm('Delete', 'is deleted');
  await user.see('No policies');
}
