// One exchange of AMQP: where a routing key would go, its settings and its bindings.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {href, remember} from '../lib/route.js';
import {HEADERS_HINT, publishButton, readHeaders} from '../parts/amqp-publish.js';
import {bindingsCard, exchangeLink, features, inHost, pairs, queueLinks, settings} from '../parts/amqp.js';
import {loaded, warnings} from '../parts/problem.js';
import {Listing} from '../parts/table.js';
import {badge, banner, card, empty, facts, field, heading} from '../parts/widgets.js';

const DELAYED = 'amq.delayed'; // the durable with the messages of all delayed exchanges

const RULES = {
  direct: 'A binding matches if its routing key equals that of the message.',
  fanout: 'Every binding matches, whatever the routing key is.',
  topic: 'In a binding, * stands for one word of the routing key, and # for any number of words.',
  headers: 'A binding compares its arguments with the headers, and ignores the routing key.',
  'x-consistent-hash': 'The hash of the routing key, a header or a property chooses one binding. The key of a binding is its weight.',
  'x-delayed-message': 'A message waits for the milliseconds in its header x-delay. It then follows the rules of x-delayed-type.',
};

export const exchangePage = inHost((page, host) => {
  const {name = ''} = page.parameters;
  const title = name || 'The default exchange';
  const which = {vhost: host.name, exchange: name || 'amq.default'};
  let {key, headers = ''} = page.parameters;
  const bindings = new Listing(page, '/amqp/bindings', {order: '', limit: 25, more: which});
  const route = page.live(async () => key !== undefined &&
    api.post('/amqp/publish', {vhost: host.name, exchange: name, routing_key: key, headers: readHeaders(headers), dry_run: true}));
  const exchange = page.live(async () => {
    const list = await api.peek('/amqp/exchanges', which);
    if (list.exchanges.length > 0) return {...list.exchanges[0], warnings: list.warnings};
    throw new api.ApiError({reason: 'NOT_FOUND', message: `The virtual host ${host.name} has no exchange "${name}"`, advice: list.warnings.join('; ') || 'Check the name. It may have been deleted meanwhile.'});
  }, 3000);

  function onsubmit(event) {
    event.preventDefault();
    ({key, headers} = Object.fromEntries(new FormData(event.currentTarget)));
    remember({key, headers});
    route.restart();
  }

  const delayed = (delayers, queues) => banner('good', `It would wait in ${format.names(delayers)}`,
    h('p', queues.length > 0 ? ['Without a delay, it also goes to ', queueLinks(queues, host.name)] : 'The bindings at the end of its delay choose its queues.'));

  const waitingCard = () => card({title: 'Delayed messages'}, h('div.padded.row',
    h('a.button', {href: href('messages', {endpoint: host.store, durable: DELAYED, matcher: JSON.stringify({delayed_by: name}), order: 'oldest'})}, 'Search or delete them'),
    h('a', {href: href('durable', {store: host.store, name: DELAYED})}, 'How many wait in the virtual host')));

  const answer = ({queues, waits_in: delayers}) => delayers ? delayed(delayers, queues) : queues.length > 0
    ? banner('good', `To ${format.count(queues.length, 'queue')}`, h('p', queueLinks(queues, host.name)))
    : banner('warning', 'To no queue', h('p', 'The server would drop the message, or return it to a publisher that sets "mandatory".'));

  const routeCard = x => card({title: 'Where would this routing key go?'}, h('form.padded.stack', {onsubmit},
    field('Routing key', {name: 'key', value: key, code: true, hint: name ? RULES[x.type] : 'The routing key is the name of a queue.'}),
    field('Headers', {id: 'route-headers', name: 'headers', value: headers, rows: 2, code: true, hint: HEADERS_HINT}),
    h('div.row', h('button.button.primary', 'Show the queues'), h('span.muted', 'This publishes nothing.')),
    h('div', {role: 'status'}, key !== undefined && loaded(route, answer))));

  function settingsCard(x) {
    const alternate = {...x.arguments, ...x.policy}['alternate-exchange'];
    return card({title: 'Settings'}, h('div.padded.stack',
      facts(['Type', x.type], ['Features', features(x) || 'none'],
        ['If no binding matches', alternate ? ['the message goes to ', exchangeLink(alternate, host.name)] : 'the message is unroutable', 'long']),
      settings(x).length > 0 && pairs('Arguments', settings(x))));
  }

  return {
    title,
    section: 'amqp',
    view: () => [
      heading(title, {
        trail: [['Exchanges', href('amqp', {show: 'exchanges', vhost: host.name})]], about: `Exchange in the virtual host ${host.name}`,
        badges: exchange.data && badge('plain', exchange.data.type),
        actions: exchange.data && publishButton(host, {exchange: name, key}, exchange.data.internal && 'This exchange is internal. Only other exchanges lead to it.'),
      }),
      loaded(exchange, x => [
        warnings(x.warnings),
        h('div.columns', routeCard(x), settingsCard(x)),
        x.type === 'x-delayed-message' && waitingCard(),
        name && bindingsCard(bindings, bindings.search ? empty('No bindings found', 'None has this text in its names.') : empty('No bindings', 'Programs create them.'),
          bindings.searchField('Search bindings')),
      ]),
    ],
  };
});
