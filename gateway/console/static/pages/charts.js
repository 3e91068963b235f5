// All charts, for the realm or for one store.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import {remember} from '../lib/route.js';
import {problem} from '../parts/problem.js';
import {MINUTES, charts, watch} from '../parts/realm-charts.js';
import {afterTyping, choices, heading, suggestions} from '../parts/widgets.js';

const MOST_LISTED = 100; // stores; with more, the user types a name

export function chartsPage({parameters, live}) {
  let store = parameters.store ?? '';
  let minutes = MINUTES.find(n => String(n) === parameters.minutes) ?? 60;
  let samples = watch(live, {store});
  let [search, many] = ['', false];
  const stores = live(async () => {
    const answer = await api.peek('/stores', {search, sort: 'name', inner: false, limit: MOST_LISTED});
    many ||= answer.total > MOST_LISTED;
    return answer.stores.map(({name}) => name);
  });
  const suggestSoon = afterTyping(() => stores.refresh());

  function onchange(event) {
    remember({store: store = event.target.value});
    samples.stop();
    samples = watch(live, {store});
  }

  function oninput(event) {
    search = event.target.value;
    suggestSoon();
  }

  function controls() {
    const names = stores.data ?? [];
    return [
      many
        ? [h('input.control', {'aria-label': 'Store', placeholder: 'All stores', list: 'stores', spellcheck: 'false', value: store, onchange, oninput}), suggestions('stores', names)]
        : h('select.control', {'aria-label': 'Store', value: store, onchange},
          h('option', {value: ''}, 'All stores'), [...new Set([...names, store])].filter(Boolean).map(name => h('option', {key: name, value: name}, name))),
      choices('Period', MINUTES.map(n => [n, n === 60 ? '1 h' : `${n} min`]), minutes, n => remember({minutes: minutes = n})),
    ];
  }

  return {
    title: 'Charts',
    view: () => [
      heading('Charts', {about: 'Point at a chart to read its values, or use the arrow keys.', actions: controls()}),
      samples.history.error?.reason === 'NO_SUCH_STORE' && problem(samples.history.error, 'The console cannot show this store'),
      h('div.columns', charts(samples, ['rates', 'volume', 'backlog', 'age', 'lag', 'failures', 'unwanted'], minutes * 60_000)),
      h('p.muted', 'A grey band has no data. A dashed line marks a new leader.'),
    ],
  };
}
