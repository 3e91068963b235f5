// The overview, the charts and the log levels.

import assert from 'node:assert/strict';
import {until} from '../wait.js';

export const chartOf = (user, title) => user.page.getByRole('figure').filter({has: user.page.getByRole('heading', {name: title, exact: true})});

/** Waits until the chart shows that the load is published and delivered. */
export function loadIsVisible(user) {
  return until('rates above zero', async () => {
    const rates = await chartOf(user, 'Rates').locator('.legend b').allInnerTexts();
    return rates.length > 0 && rates.every(text => parseFloat(text) > 0);
  });
}

/** Waits until the chart has a sample from before the page was opened, or from before another time. */
export async function historyIsVisible(user, before = Date.now()) {
  const plot = chartOf(user, 'Rates').getByRole('slider');
  await user.see('−1 h', chartOf(user, 'Rates'));
  await until('a sample from the past', async () => {
    await plot.press('Home');
    const clock = (await plot.getAttribute('aria-valuetext')).slice(0, 8);
    return secondsBetween(clock, new Date(before).toTimeString().slice(0, 8)) < 3600;
  });
  await plot.blur();
}

/** Returns the time from one reading of a clock to a later one, also over midnight. */
const secondsBetween = (from, to) => (Date.parse(`2000-01-01T${to}Z`) - Date.parse(`2000-01-01T${from}Z`) + 864e5) % 864e5 / 1000;

export async function overviewAndCharts(user, servers) {
  await servers.cli('durable', 'purge', 'returns', 'refunds', '--yes'); // the redriven letters
  await user.open('Overview');
  await user.see('The durable oslo of orders has');
  servers.background('oslo', 'sub', 'orders', '--durable', 'oslo', '--ack');
  await user.see('The realm is healthy');
  await until('the leader', async () => (await user.row('main', user.region('Clusters')).innerText()).includes(`${(await servers.cluster('main')).leader} · leader`));
  await loadIsVisible(user);
  await user.look('overview');
  await servers.kill('oslo');

  await user.open('Charts');
  await historyIsVisible(user);
  await user.look('charts');
  await user.field('Store').selectOption('sensors');
  await until('no rates in an idle store', async () => (await chartOf(user, 'Rates').locator('.legend b').allInnerTexts()).join() === '0,0,0');
  await user.field('Store').selectOption('orders');
  await loadIsVisible(user);
  await user.press('5 min');
  await user.see('−4 min', chartOf(user, 'Rates'));

  const plot = chartOf(user, 'Rates').getByRole('slider');
  const moment = () => chartOf(user, 'Rates').locator('.moment').innerText();
  await plot.hover();
  assert.match(await moment(), /^\d\d:\d\d:\d\d/);
  await user.page.mouse.move(0, 0);
  await until('two samples', async () => await plot.getAttribute('aria-valuemax') !== '0');
  await plot.press('End');
  const last = await moment();
  await plot.press('Home');
  assert.notEqual(await moment(), last);
  assert.match(await plot.getAttribute('aria-valuetext'), /^\d\d:\d\d:\d\d.*: Published .*, Delivered .*, Acknowledged /);

  await user.open('Stores');
  await user.look('stores');
  await user.follow('orders');
  await user.look('store');
  await user.follow('picking');
  await user.see('packer', user.region('Subscribers'));
  await loadIsVisible(user);
  await user.look('durable');
}

export async function hiddenTab(user) {
  // A headless browser never hides a tab, so the step tells the page that it did.
  const setHidden = hidden => user.page.evaluate(value => {
    Object.defineProperty(document, 'hidden', {value, configurable: true});
    document.dispatchEvent(new Event('visibilitychange'));
  }, hidden);
  await user.open('Overview');
  await setHidden(true);

  // A visible tab serves as the clock.
  const other = await user.page.context().newPage();
  await other.goto(user.origin);
  const polled = () => other.waitForResponse(response => response.url().includes('/api/v1/stats'));
  await polled();
  const requests = user.requests.length;
  for (let i = 0; i < 2; i++) await polled();
  await other.close();
  assert.deepEqual(user.requests.slice(requests), []);
  await setHidden(false);
  await loadIsVisible(user);
}

export async function logLevels(user, servers) {
  const debugging = async () => (await servers.json('log', 'level')).servers
    .flatMap(({server, components}) => components.filter(c => c.level === 'debug').map(c => `${server} ${c.component}`));
  await user.open('Log levels');
  await user.press('Change raft');
  await user.field('Server').selectOption('s2');
  await user.confirm('Change', 'raft logs at the level debug now.');
  await user.see(/debug\s+on s2, until/, user.row('raft'));
  assert.deepEqual(await debugging(), ['s2 raft']);
  await user.look('log-levels');
  await user.press('Reset all');
  await user.confirm('Reset', 'Reset the log levels.');
  assert.deepEqual(await debugging(), []);

  await user.page.goto(`${user.origin}/#/constructor`);
  await user.arrived('No such page');
}
